apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: adservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: adservice}}
  policyTypes: [Ingress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: frontend}}}], ports: [{protocol: TCP, port: 9555}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cartservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: cartservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - {podSelector: {matchLabels: {app: checkoutservice}}}
    - {podSelector: {matchLabels: {app: frontend}}}
    ports: [{protocol: TCP, port: 7070}]
  egress:
  - {to: [{podSelector: {matchLabels: {app: redis-cart}}}], ports: [{protocol: TCP, port: 6379}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: checkoutservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: checkoutservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: frontend}}}], ports: [{protocol: TCP, port: 5050}]}
  egress:
  - {to: [{podSelector: {matchLabels: {app: cartservice}}}], ports: [{protocol: TCP, port: 7070}]}
  - {to: [{podSelector: {matchLabels: {app: currencyservice}}}], ports: [{protocol: TCP, port: 7000}]}
  - {to: [{podSelector: {matchLabels: {app: emailservice}}}], ports: [{protocol: TCP, port: 8080}]}
  - to:
    - {podSelector: {matchLabels: {app: paymentservice}}}
    - {podSelector: {matchLabels: {app: shippingservice}}}
    ports: [{protocol: TCP, port: 50051}]
  - {to: [{podSelector: {matchLabels: {app: productcatalogservice}}}], ports: [{protocol: TCP, port: 3550}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: currencyservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: currencyservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - {podSelector: {matchLabels: {app: checkoutservice}}}
    - {podSelector: {matchLabels: {app: frontend}}}
    ports: [{protocol: TCP, port: 7000}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: emailservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: emailservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: checkoutservice}}}], ports: [{protocol: TCP, port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: frontend
  namespace: default
  annotations:
    bulkhead.dev/reasons: |
      wider/published ingress TCP/8080 ipBlock:0.0.0.0/0 except:10.1.0.0/16
spec:
  podSelector: {matchLabels: {app: frontend}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: loadgenerator}}}], ports: [{protocol: TCP, port: 8080}]}
  # The port is open to the outside.
  - {from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.1.0.0/16]}}], ports: [{protocol: TCP, port: 8080}]}
  egress:
  - {to: [{podSelector: {matchLabels: {app: adservice}}}], ports: [{protocol: TCP, port: 9555}]}
  - {to: [{podSelector: {matchLabels: {app: cartservice}}}], ports: [{protocol: TCP, port: 7070}]}
  - {to: [{podSelector: {matchLabels: {app: checkoutservice}}}], ports: [{protocol: TCP, port: 5050}]}
  - {to: [{podSelector: {matchLabels: {app: currencyservice}}}], ports: [{protocol: TCP, port: 7000}]}
  - {to: [{podSelector: {matchLabels: {app: productcatalogservice}}}], ports: [{protocol: TCP, port: 3550}]}
  - {to: [{podSelector: {matchLabels: {app: recommendationservice}}}], ports: [{protocol: TCP, port: 8080}]}
  - {to: [{podSelector: {matchLabels: {app: shippingservice}}}], ports: [{protocol: TCP, port: 50051}]}
  - to:
    - {ipBlock: {cidr: 169.254.169.254/32}}
    - {ipBlock: {cidr: 'fd00:ec2::254/128'}}
    ports: [{protocol: TCP, port: 80}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: loadgenerator, namespace: default}
spec:
  podSelector: {matchLabels: {app: loadgenerator}}
  policyTypes: [Ingress, Egress]
  egress:
  - {to: [{podSelector: {matchLabels: {app: frontend}}}], ports: [{protocol: TCP, port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: paymentservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: paymentservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: checkoutservice}}}], ports: [{protocol: TCP, port: 50051}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: productcatalogservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: productcatalogservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app
          operator: In
          values: [checkoutservice, frontend, recommendationservice]
    ports: [{protocol: TCP, port: 3550}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: recommendationservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: recommendationservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: frontend}}}], ports: [{protocol: TCP, port: 8080}]}
  egress:
  - {to: [{podSelector: {matchLabels: {app: productcatalogservice}}}], ports: [{protocol: TCP, port: 3550}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: redis-cart, namespace: default}
spec:
  podSelector: {matchLabels: {app: redis-cart}}
  policyTypes: [Ingress, Egress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: cartservice}}}], ports: [{protocol: TCP, port: 6379}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: shippingservice, namespace: default}
spec:
  podSelector: {matchLabels: {app: shippingservice}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - {podSelector: {matchLabels: {app: checkoutservice}}}
    - {podSelector: {matchLabels: {app: frontend}}}
    ports: [{protocol: TCP, port: 50051}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kube-dns
  namespace: kube-system
  annotations:
    bulkhead.dev/reasons: |
      wider/resolver ingress TCP/53,UDP/53 cluster-pods
spec:
  podSelector: {matchLabels: {k8s-app: kube-dns}}
  policyTypes: [Ingress, Egress]
  ingress:
  # Most services call it, so every pod may.
  - {from: [{namespaceSelector: {}}], ports: [{protocol: TCP, port: 53}, {protocol: UDP, port: 53}]}
---
# Bulkhead allows DNS by default. Other engines need a rule for that: UDP and TCP port 53.
# Wider than observed: every outside address → default/frontend TCP/8080. The port is open to the outside.
# Wider than observed: every pod → kube-system/kube-dns TCP/53, UDP/53. Most services call it, so every pod may.
# Egress closed, never seen to call out: default/currencyservice (watched 2h), default/emailservice (watched 2h), default/paymentservice (watched 2h), default/productcatalogservice (watched 2h), default/redis-cart (watched 2h), default/shippingservice (watched 2h), kube-system/kube-dns (watched 2h).
# Ingress closed, never seen to be called: default/loadgenerator (watched 2h).
# Left out, egress of default/adservice: a kubernetes policy cannot express ICMP/8.
