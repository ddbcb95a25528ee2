# Allows web to connect to HTTPS servers on the internet. Unlike a plain 0.0.0.0/0, it excludes private
# ranges and the cloud's metadata server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web-allow-internet, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Egress]
  egress:
  - to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 169.254.0.0/16]
    ports:
    - {protocol: TCP, port: 443}
  - ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
