package alert

// metadata is the named network of a cloud's metadata servers.
const metadata = "metadata"

// techniqueOf returns the MITRE ATT&CK for Enterprise technique that an alert may indicate (https://attack.mitre.org).
func techniqueOf(a *Alert) string {
	switch a.Kind {
	case PortScan:
		return "T1046" // Network Service Discovery
	case DNSTunnel, DeniedLookup:
		return "T1071.004" // Application Layer Protocol: DNS
	case ProtocolMismatch:
		return "T1571" // Non-Standard Port
	case LateralMovement:
		return "T1210" // Exploitation of Remote Services
	case Beaconing:
		return "T1071" // Application Layer Protocol
	case Volume:
		return "T1048" // Exfiltration Over Alternative Protocol
	case Spoof:
		return "T1557" // Adversary-in-the-Middle
	case RawSocket:
		return "T1095" // Non-Application Layer Protocol
	case Tamper:
		return "T1562.004" // Impair Defenses: Disable or Modify System Firewall
	case DeniedBy, NewEdge, NewDestination:
		switch a.Server.Service {
		case metadata:
			return "T1552.005" // Unsecured Credentials: Cloud Instance Metadata API
		case "world":
			return "T1071" // Application Layer Protocol
		}
		return "T1021" // Remote Services
	}
	return ""
}
