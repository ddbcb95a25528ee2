package observe

// AssumeRules makes an observer believe that the workloads of a node have their rules.
func (ob *Observer) AssumeRules(node string) { ob.hooks.Cluster = observing{ob.hooks.Cluster, node} }

type observing struct {
	EdgeExchange
	node string
}

func (o observing) Observers() map[string]bool { return map[string]bool{o.node: true} }
