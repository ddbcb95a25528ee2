package store

// Fate is what happens to a kind of state when its node is removed, even without a warning.
type Fate int

const (
	// Replicated means that other nodes have it, and pass it on to those that join later.
	Replicated Fate = iota + 1
	// NamedGap means that it is lost, and that answers which would include it say so.
	NamedGap
	// Disposable means that no decision needs it once the node and its workloads are gone.
	Disposable
)

// Fates declares the fate of every bucket, every key of the bucket meta and every file in stateDir, with the means or the
// reason. A test fails for a kind that is missing. Evidence for a decision is never disposable: add it to package ledger.
var Fates = map[string]struct {
	Fate Fate
	Why  string
}{
	// Intent.
	"bucket policies":     {Replicated, "replicated keys"},
	"bucket modes":        {Replicated, "replicated keys"},
	"bucket said":         {Replicated, "replicated keys, which are published right after the commit"},
	"key defaultMode":     {Replicated, "replicated keys"},
	"key emergencySwitch": {Replicated, "replicated keys"},
	"key quarantines":     {Replicated, "replicated keys"},
	"bucket history":      {Replicated, "every node records each change under one number, and a new node copies the history"},
	"bucket texts":        {Replicated, "with the history"},
	"bucket textUses":     {Disposable, "derived from the history"},
	"key historyBytes":    {Disposable, "derived from the history"},
	"key listedChange":    {Replicated, "the ledger has the listed numbers"},
	"key pending":         {Disposable, "the change stays in the history of every node, where it can be undone"},
	"bucket files":        {Disposable, "a copy of the node's own folders"},
	"file policies.copy":  {Disposable, "a copy of the policies and modes"},
	"key joined":          {Disposable, "describes only this node"},
	"key membersRecorded": {Disposable, "marks a migration of this store"},

	// Observations.
	"bucket edges":         {Replicated, "gossip, then the archive; counts may drop, so the ledger has the readiness that they gave"},
	"bucket archive":       {Replicated, "new nodes copy it"},
	"bucket baseline":      {Replicated, "with the edges and their review decisions"},
	"bucket services":      {Replicated, "new nodes copy those without a workload"},
	"bucket ledger":        {Replicated, "new nodes copy it"},
	"bucket evidence":      {Replicated, "the ledger"},
	"bucket hits":          {Replicated, "the ledger"},
	"key countedUntil":     {Replicated, "the ledger has the resulting time without counts"},
	"bucket lookups":       {Replicated, "the ledger"},
	"bucket network setup": {Replicated, "the ledger"},
	"key volumes":          {Replicated, "the ledger"},

	// Alerts.
	"bucket alerts":    {Replicated, "the ledger, with acknowledgements and mutes"},
	"key responses":    {Disposable, "a capture ends with its node; responses that outlast it are replicated with their end"},
	"bucket unsent":    {Disposable, "the alerts themselves are in the ledger"},
	"bucket sinks":     {Disposable, "positions in the unsent alerts"},
	"key postedEvents": {Disposable, "at worst an Event is posted again"},
	"key looked":       {Disposable, "every node reports the rules that expire"},
	"file captures":    {Disposable, "packets of the node's own workloads"},

	// The past.
	"file history":     {NamedGap, "queries about the past name the removed node"},
	"file audit.jsonl": {Disposable, "every node audits each replicated change that it applies"},
	"key audit":        {Disposable, "the newest line of the audit log"},

	// The node and its workloads.
	"bucket workloads":      {Disposable, "they end with the node; the ledger has their age, and whether their start was seen"},
	"bucket names":          {Disposable, "DNS answers to the node's own workloads"},
	"bucket former owners":  {Disposable, "names late packets on this node"},
	"key imageNames":        {Disposable, "an exception for the containers of this node, which its status reports"},
	"file missed-starts":    {Disposable, "the containers of this node, which end with it"},
	"key heldDenials":       {Disposable, "rules of the node's own workloads"},
	"key left":              {Disposable, "describes the node's kernel"},
	"key clockAnchor":       {Disposable, "describes the node's clock"},
	"key lost":              {Disposable, "describes this store"},
	"key schema":            {Disposable, "describes this store"},
	"bucket meta":           {Disposable, "only holds the keys"},
	"file state.db":         {Disposable, "only holds the buckets"},
	"file docker-since":     {Disposable, "describes the node's Docker"},
	"file docker.json":      {Disposable, "describes the node's Docker"},
	"file quarantines.json": {Disposable, "a copy of the quarantines, for the node's next boot"},
	"file grace":            {Disposable, "describes the node's daemon"},
	"file node.key":         {Disposable, "a new machine has its own"},

	// Copies of what others have.
	"bucket kubernetes":      {Disposable, "a cache of the Kubernetes API"},
	"key partialCache":       {Disposable, "describes that cache"},
	"key modeLabels":         {Disposable, "a cache of the Kubernetes API"},
	"key excludedNodes":      {Disposable, "every node notes them"},
	"bucket cluster":         {Disposable, "a copy of the gossip state"},
	"bucket cluster journal": {Disposable, "a copy of the gossip state"},
	"key snapshot":           {Disposable, "a copy of the gossip state"},
}
