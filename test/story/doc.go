// Package story finds faults between features. From a seed it builds a platform, an application and existing policies,
// mixes events, commands and the commands that Bulkhead printed, and checks its laws after each step.
//
// A story is text (story.go): a platform, a network, a kernel, and one step on each line. The generator (generate.go) draws each
// step from the state that the earlier ones left, and the player (play.go) takes it. A story that breaks a law is
// shrunk (shrink.go), and can be played again without the generator.
//
// Each of these files has one table, and a new feature adds its rows:
//
//	platform.go  where the containers run, and how the user reaches Bulkhead
//	network.go   how the containers are connected
//	kernel.go    what the kernel lacks
//	parts.go     what an application consists of
//	policies.go  the policies that a user wrote
//	rewrite.go   how the user reorganizes them
//	sync.go      the controllers that apply them from Git
//	stream.go    the kinds of traffic that keep flowing
//	events.go    what happens to the application
//	nodes.go     what happens to the nodes of Kubernetes
//	commands.go  what the user types
//	laws.go      what must be true after each step
//
// An event or command is an [action], whose comments explain the fields of a row.
//
// The package runs the programs of BULKHEAD_BIN, and knows only their JSON and exit codes. It imports nothing that
// decides or writes policy.
//
// The laws compare matrices of calls (matrix.go). Bulkhead learns from every packet, so a matrix that is sent after each
// step would become policy. The matrix of a step therefore comes from the daemon's explanations. Law 1 ties those to real
// connections and DNS queries (packets.go): for all traffic of the story, for each call that a command names, and for
// the whole matrix at each audit and at the end.
//
// A result states the purpose of each command that it suggests. Stories follow that advice directly after it was printed
// (advice.go), and law 15 compares its purpose with the matrix and with packets. They run only Bulkhead's own commands,
// and replace the pods themselves where a restart is suggested.
//
// Most generated stories also have traffic in flight (flight.go): each call that was made keeps flowing through every
// later change, and a traced packet checks the other verdicts that change. They conclude with changes under the whole
// matrix, when it no longer matters what Bulkhead learns.
//
// Two releases can play the same story (releases_test.go). Instead of the laws, the previous release then decides what is
// right (difference.go, json_values.go), apart from the results that were corrected on purpose (corrections.go).
package story
