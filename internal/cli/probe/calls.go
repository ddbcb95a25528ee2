package probe

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// try repeats the calls of running pods until they settle. It then starts new pods, which get one attempt.
func (d *deployment) try(ctx context.Context, tests []*pathTest) (err error) {
	running := slices.DeleteFunc(slices.Clone(tests), func(t *pathTest) bool { return t.needsNewPod() })
	// Each round repeats all calls: a success may be left over from the previous phase.
	began := time.Now()
	rounds := 0
	_ = poll(ctx, startTimeout, func() bool { // a timeout leaves path tests unsettled, which the report shows
		d.explain(ctx, running)
		err = d.dial(ctx, running)
		rounds++
		exhausted := rounds >= settleRounds && time.Since(began) > settleTimeout
		unsettled := slices.ContainsFunc(running, func(t *pathTest) bool { return !t.settled() })
		return err != nil || exhausted || !unsettled
	})
	for _, t := range tests {
		if t.needsNewPod() && err == nil {
			d.explain(ctx, []*pathTest{t})
			err = d.dialFromNewPod(ctx, t)
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// explain asks the daemon for its verdict on each test. Tests with the same request share one answer.
func (d *deployment) explain(ctx context.Context, tests []*pathTest) {
	known := map[api.ExplainRequest]*pathTest{}
	for _, t := range tests {
		r := api.ExplainRequest{Client: t.from, Server: t.to, Protocol: t.call.Protocol, Port: t.port}
		if t.kind == dns || t.kind == byName {
			r.Protocol = "UDP"
		}
		if same := known[r]; same != nil {
			t.explained = same.explained
			t.unknown = same.unknown
			continue
		}
		t.explained, t.unknown = d.Daemon.Explain(ctx, r)
		known[r] = t
	}
}

func encodeCalls(tests []*pathTest) string {
	var calls []call
	for _, t := range tests {
		calls = append(calls, t.call)
	}
	text, _ := json.Marshal(calls) // strings and integers cannot fail to encode
	return string(text)
}

// dial makes the calls of all clients concurrently.
func (d *deployment) dial(ctx context.Context, tests []*pathTest) error {
	byClient := map[string][]*pathTest{}
	for _, t := range tests {
		byClient[t.client] = append(byClient[t.client], t)
	}
	errs := make(chan error, len(byClient))
	var all sync.WaitGroup
	for client, own := range byClient {
		all.Go(func() {
			out, err := d.Cluster.Exec(ctx, d.namespace, client, container, "bulkhead", AgentCommand, "dial", encodeCalls(own))
			var failures []string
			if json.Unmarshal(out, &failures) != nil || len(failures) != len(own) {
				errs <- fmt.Errorf("run the calls in pod %s/%s: %w", d.namespace, client, cmp.Or(err, errors.New("unexpected output")))
				return
			}
			for i, t := range own {
				t.failure = failures[i]
			}
		})
	}
	all.Wait()
	close(errs)
	return <-errs // the first error, or nil
}

// dialFromNewPod starts a pod whose first action is the call.
func (d *deployment) dialFromNewPod(ctx context.Context, t *pathTest) error {
	d.newPods++
	name := fmt.Sprint("new-", d.newPods)
	node := d.nodes[len(d.nodes)-1].name
	if err := d.create(ctx, "pods", newPod(name, "client", node, d.image, "dial", encodeCalls([]*pathTest{t})), nil); err != nil {
		return err
	}
	pod, err := d.await(ctx, name, func(p *corev1.Pod) bool {
		end := ended(p)
		return end != nil && (end.ExitCode == 0 || end.ExitCode == ExitBlocked)
	})
	if err == nil && ended(pod).ExitCode != 0 {
		t.failure = "no answer to the first packet"
	}
	return err
}
