# Written by the daemons; see package internal/servicegraph. The graph has no schema, so that daemons can add fields
# before this definition is upgraded.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicegraphs.bulkhead.dev
spec:
  group: bulkhead.dev
  names:
    kind: ServiceGraph
    listKind: ServiceGraphList
    plural: servicegraphs
    singular: servicegraph
    shortNames: [bhsg]
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    additionalPrinterColumns:
    - {name: Mode, type: string, jsonPath: .graph.mode}
    - {name: Edges, type: integer, jsonPath: .graph.edgeCount}
    - {name: Denied, type: integer, jsonPath: .graph.denied}
    - {name: Updated, type: date, jsonPath: .graph.updated}
    schema:
      openAPIV3Schema:
        description: A ServiceGraph has the learned connections and denials of one service. Read it with kubectl bulkhead.
        type: object
        properties:
          graph:
            description: The service's edges and alerts, and the labels of its peers.
            type: object
            x-kubernetes-preserve-unknown-fields: true
