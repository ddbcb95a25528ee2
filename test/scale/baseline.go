package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"
)

// comparableCases are the cases that earlier releases can run. The first three are the default for a comparison.
var comparableCases = []string{"prod", "all", "footprint", "small", "full", "mesh", "namespace", "range", "pod-ranges", "large", "use"}

// sample is one measurement of a figure. Less is better. A sample without a name ends a turn.
type sample struct {
	Name        string
	Value       float64
	Unit        string
	Collections int // of the daemon's garbage, during a CPU time
}

// samplesFD is the socket on which a case writes its samples as JSON, and reads a byte when it is its turn again.
const samplesFD = 3

var samplesFile = os.NewFile(samplesFD, "samples")

// record passes a figure to the comparison.
func record(name string, value float64, unit string) {
	send(sample{Name: name, Value: value, Unit: unit})
}

func send(s sample) { check(json.NewEncoder(samplesFile).Encode(s)) }

// takeTurns lets the other build of a comparison take its next sample.
func (n *node) takeTurns() {
	before := slabMiB()
	send(sample{})
	must(samplesFile.Read(make([]byte, 1)))
	n.kernelBefore += slabMiB() - before // the other build has caused that
}

// A turn is held by the case that may use the machine. Those that wait get it in their order.
type turn chan struct{}

func newTurn() turn     { return make(turn, 1) }
func (t turn) take()    { t <- struct{}{} }
func (t turn) release() { <-t }

// readSamples serves a case that has the turn, until it ends.
func readSamples(socket io.ReadWriter, t turn) (out []sample, err error) {
	for d := json.NewDecoder(socket); d.More(); {
		var s sample
		if err := d.Decode(&s); err != nil {
			return nil, err
		}
		if s.Name != "" {
			out = append(out, s)
			continue
		}
		t.release()
		t.take()
		if _, err := socket.Write([]byte{0}); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// compareCase runs a case in pairs, with the programs in the folder baseline and with the current ones, and prints the
// ratios. The two take turns for each sample, so that a change of the machine's speed affects both alike.
func compareCase(ctx context.Context, name, baseline string, pairs int) error {
	builds := []string{baseline, ""}
	var samples [2][]sample // by build
	for pair := range pairs {
		log.Printf("running %s, pair %d of %d", name, pair+1, pairs)
		t := newTurn()
		cases, ctx := errgroup.WithContext(ctx)
		for i := range builds {
			build := (pair + i) % 2
			t.take()
			cases.Go(func() error {
				defer t.release()
				more, err := runIsolated(ctx, name, builds[build], io.Discard, t)
				samples[build] = append(samples[build], more...)
				return err
			})
		}
		if err := cases.Wait(); err != nil {
			return err
		}
	}

	var printed []string
	for _, s := range samples[0] {
		if !slices.Contains(printed, s.Name) {
			printed = append(printed, s.Name)
			before, after := summarize(samples[0], s.Name), summarize(samples[1], s.Name)
			fmt.Printf("| %s | %s | %s | %s |\n", s.Name, before, after, ratioOf(before.values, after.values))
		}
	}
	return nil
}

// summary has the samples of one figure.
type summary struct {
	values      []float64
	unit        string
	collections int
}

func summarize(samples []sample, name string) (out summary) {
	for _, s := range samples {
		if s.Name == name {
			out = summary{append(out.values, s.Value), s.Unit, out.collections + s.Collections}
		}
	}
	return out
}

func (s summary) String() string {
	text := fmt.Sprintf("%.1f %s", mean(s.values), s.unit)
	if s.collections > 0 {
		text += fmt.Sprintf(", collections: %d in %d samples", s.collections, len(s.values))
	}
	return text
}

func mean(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// ratioOf formats the ratio of the means of paired samples, with its 95 % interval by resampling the pairs.
func ratioOf(before, after []float64) string {
	const rounds = 2000
	dice := rand.New(rand.NewPCG(1, 1))
	ratios := make([]float64, rounds)
	for i := range ratios {
		var sums [2]float64
		for range before {
			pair := dice.IntN(len(before))
			sums[0] += before[pair]
			sums[1] += after[pair]
		}
		ratios[i] = sums[1] / sums[0]
	}
	slices.Sort(ratios)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", mean(after)/mean(before), ratios[rounds/40], ratios[rounds-1-rounds/40])
}
