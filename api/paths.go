package api

// DefaultSocket is the default path of the daemon's socket.
const DefaultSocket = "/run/bulkhead/api.sock"

// Paths of the API. With ?follow=true, the response is a stream of server-sent events with one JSON object each.
const (
	PathStatus    = "/v1/status"    // GET Status
	PathWorkloads = "/v1/workloads" // GET []Workload
	PathRules     = "/v1/rules"     // GET ?workload=ID|ns/name: text/plain nft syntax, addresses named; ?guard=true too
	PathFlows     = "/v1/flows"     // GET []Flow, newest last; ?follow, ?service, ?verdict, ?limit (FlowQuery)
	PathGraph     = "/v1/graph"     // GET Graph; ?at: as it was known at that time
	PathPolicies  = "/v1/policies"  // GET []Policy; POST ApplyRequest: ApplyResult; DELETE ?kind=&namespace=&name=
	PathGenerate  = "/v1/generate"  // GET ?namespace=&service=&format=native|kubernetes&open-silent=true: text/yaml
	PathPreview   = "/v1/preview"   // POST ApplyRequest: Preview, nothing changes
	PathHistory   = "/v1/history"   // GET []Generation, newest first; ?generation gives that one with all its changes, ?limit
	PathConfirm   = "/v1/confirm"   // POST ConfirmRequest: Pending, the confirmed change
	PathModes     = "/v1/modes"     // GET []ServiceMode; PUT ServiceMode (Service "*": all services and the default)
	PathAlerts    = "/v1/alerts"    // GET []alert.Alert as JSON (raw here: the plugin must not link alert); ?follow, ?kind, ?limit
	PathExplain   = "/v1/explain"   // POST ExplainRequest: Explanation
	PathCNI       = "/v1/cni"       // POST CNIRequest; 204, or Error
)
