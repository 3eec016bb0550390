package divide

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

var record = flag.Bool("record", false, "add the missing lines to "+plansFile)

const (
	plansFile    = "testdata/plans.txt"
	firstVersion = 13 // that has programs
)

// newest divides a function as for a new run.
func newest(f *program.Function, states int, sizes []int) (*Plan, error) {
	return New(f, states, sizes, numerics.Newest)
}

var origins = regexp.MustCompile(`,"(origin|Name)":"([^"\\]|\\.)*"`)

// describePlan returns the JSON form of a plan, without what only messages use.
func describePlan(p *Plan) []byte {
	return origins.ReplaceAll(must(json.Marshal([]any{p.Microbatches, p.Shared, p.Local, p.Stages, p.Update})), nil)
}

// describePlans describes the plans of a function for some sizes of its microbatches.
func describePlans(f *program.Function, states, version int, sizes ...[]int) (text []byte) {
	for _, sizes := range sizes {
		text = append(text, describePlan(must(New(f, states, sizes, version)))...)
	}
	return text
}

// decisions returns what a version decides, by the name of each case.
func decisions(version int) map[string][]byte {
	all := map[string][]byte{}
	for _, p := range patterns {
		n := newNetwork()
		all[p.name] = describePlans(n.step(p.gradient(n)), 2, version, Sizes(samples, 4), Sizes(samples, 29))
	}
	for name, build := range traps {
		n := newNetwork()
		all[name] = describePlans(must(n.Function(build(n))), 2, version, Sizes(samples, 4))
	}
	for _, name := range []string{"cnn-jax", "embedding_lstm-tensorflow", "gan-tensorflow"} {
		file := readTraced(name)
		for _, step := range file.Steps {
			plans := describePlans(step.Function, len(file.State), version, Sizes(step.BatchSize, 4))
			all[name] = append(all[name], plans...)
		}
	}
	for seed := range uint64(200) {
		const name = "random functions"
		sizes := someSizes[seed%uint64(len(someSizes))]
		all[name] = append(all[name], describePlans(generate(seed, sum(sizes)), 2, version, sizes)...)
	}
	for name, c := range pooledCases {
		all["pooled, with "+name] = append(describePlan(c.plan(1, version)), describePlan(c.plan(3, version))...)
	}

	// Small functions do not reach these.
	all["thresholds of pooling"] = fmt.Append(nil, mostReplayedBytes, mostReplayedOps, mostBlendDepth, mostTerms)
	if !numerics.GuessedPooling.In(version) {
		all["thresholds of the order of batches"] = fmt.Append(nil,
			mostViewRounds, mostFormValues, mostOrderedBytes, mostOrderedOps, mostOwnConstants)
	}
	all["thresholds"] = fmt.Append(nil,
		visitsPerValue, mostWanted, freeFoldingCost, mostFoldedBytes, foldingBudget, leastSaving, mostTimesteps,
		mostRecorded, leastSeededShare, mostViewDepth, mostViewBytes, elementWork)
	return all
}

// A stored run must continue with the bits of its version, so no line of a released version may change.
func TestEachVersionKeepsItsPlans(t *testing.T) {
	t.Parallel()
	text := strings.ReplaceAll(string(must(os.ReadFile(plansFile))), "\r", "")
	recorded := map[string]string{}
	for line := range strings.Lines(text) {
		hash, subject, _ := strings.Cut(strings.TrimSpace(line), " ")
		recorded[subject] = hash
	}
	for version := firstVersion; version <= numerics.Newest; version++ {
		all := decisions(version)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			subject := fmt.Sprintf("numerics %d: %s", version, name)
			switch got, want := fmt.Sprintf("%.8x", sha256.Sum256(all[name])), recorded[subject]; {
			case want == "" && *record:
				text += got + " " + subject + "\n"
			case want == "":
				t.Errorf("%s: not recorded; run the test with -record", subject)
			case got != want:
				t.Errorf("%s: the hash is %s, recorded is %s; keep the old decision as a numerics.Rule", subject, got, want)
			}
			delete(recorded, subject)
		}
	}
	for subject := range recorded {
		t.Errorf("%s: recorded, but no longer tested", subject)
	}
	if *record {
		if err := os.WriteFile(plansFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAPlanNeedsAVersion(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	if _, err := New(n.step(n.gradient(n.x)), 2, Sizes(samples, 4), 0); err == nil {
		t.Error("version 0 has a plan")
	}
}
