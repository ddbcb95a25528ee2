package api

// DefaultSocket is the default path of the daemon's socket.
const DefaultSocket = "/run/bulkhead/api.sock"

// Paths of the API. With ?follow=true, the response is a stream of server-sent events with one JSON object each.
const (
	// GET returns a [Status].
	PathStatus = "/v1/status"

	// GET returns a list of [Workload].
	PathWorkloads = "/v1/workloads"

	// GET returns the rules of one workload as text in nft syntax. The parameter workload is an ID or namespace/name.
	// With guard=true, the text includes the chain on the host.
	PathRules = "/v1/rules"

	// GET returns a list of [Flow], newest last. It takes the parameter follow, and service, verdict and limit as
	// described in [FlowQuery].
	PathFlows = "/v1/flows"

	// GET returns a [Graph]. With the parameter at, it returns the graph as it was known at that time.
	PathGraph = "/v1/graph"

	// GET returns a list of [Policy]. POST takes an [ApplyRequest] and returns an [ApplyResult]. DELETE removes the policy
	// that the parameters kind, namespace and name identify.
	PathPolicies = "/v1/policies"

	// GET returns generated policies as YAML. It takes the parameters namespace, service, format (native or kubernetes),
	// open-silent and observed-only; see [GenerateRequest].
	PathGenerate = "/v1/generate"

	// POST takes an [ApplyRequest] and returns a [Preview]. It changes nothing.
	PathPreview = "/v1/preview"

	// GET returns a list of [Generation], newest first, and takes the parameters limit and namespace, which may name a
	// project. With the parameter generation, the list has only that generation, including all of its changes.
	PathHistory = "/v1/history"

	// POST takes a [ConfirmRequest] and returns the confirmed change as a [Pending].
	PathConfirm = "/v1/confirm"

	// GET returns a list of [ServiceMode]. PUT takes and returns a ServiceMode. Its service may be "*", which sets the mode
	// of all services and the default for future ones.
	PathModes = "/v1/modes"

	// GET returns a list of alerts; see [Client.Alerts]. It takes the parameters follow, kind and limit.
	PathAlerts = "/v1/alerts"

	// POST takes an [ExplainRequest] and returns an [Explanation].
	PathExplain = "/v1/explain"

	// POST takes a [CNIRequest]. A successful response has status 204 and no body.
	PathCNI = "/v1/cni"
)
