package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var tuneChats = []string{"tune", trainChats[1], "--from", "llama", "--epochs", "1", "--output", "chats.yaml", "--workers", "1"}

func (s *site) tune(flags ...string) command { return s.start(slices.Concat(tuneChats, flags)...) }

// activity matches the lines between the scores that depend on the speed and on the cache.
var activity = regexp.MustCompile(`(?m)^(decoding|generat).*\n`)

// comparison matches the comparison of the best trial with the first, or the remark that it cannot be made.
var comparison = regexp.MustCompile(`(?s)(\nThe best trial and the first|dlnode: the best trial is not compared).*`)

// findsTheSame checks that a search has ended with the trials, the model and the scores of another. If a host has
// failed after the first trial, it may have had the only copy of that trial's model, which the comparison needs.
func (c command) findsTheSame(other command, mayLackFirst bool) {
	c.s.t.Helper()
	c.exits(0)
	other.exits(0)
	for _, pattern := range []string{`(?s)trials SHA-256.*model SHA-256 +\w+`, `(?s)Scores on \d+ test records.*`} {
		got := activity.ReplaceAllString(c.says(pattern), "")
		want := activity.ReplaceAllString(other.says(pattern), "")
		if mayLackFirst {
			got = comparison.ReplaceAllString(got, "")
			want = comparison.ReplaceAllString(want, "")
		}
		if got != want {
			c.s.t.Errorf("the search ends with\n%s\nbut on one machine with\n%s", got, want)
		}
	}
}

// hasFile reports whether a host has a file of its search.
func (s *site) hasFile(host, pattern string) bool {
	found, _ := filepath.Glob(filepath.Join(s.home(host), ".dlnode/runs/*/run/search", pattern)) // the pattern is valid
	return found != nil
}

// awaitFile waits until a host has a file of its search.
func (s *site) awaitFile(host, pattern string) {
	s.t.Helper()
	for deadline := time.Now().Add(*timeout); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if s.hasFile(host, pattern) {
			return
		}
	}
	s.t.Fatalf("%s has no %s", host, pattern)
}

func TestASearchOnHostsOutlivesItsCommandAndAHost(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	writeFile(t, s.laptop, "rank.yaml", "name: chats\npretrained: llama\ndata: {chats: {path: '"+trainChats[1]+"', sequence_length: 16}}\n"+
		"loss: sparse_categorical_crossentropy\nlora: {rank: {min: 1, max: 4}}\n")
	s.start("tune", "rank.yaml", "--hosts", "a").exits(2, "the trials differ in lora") // and leaves its directory to the next search

	c := s.tune("--hosts", "a")
	s.awaitFile("a", "trials/000/nodes.json")
	check(t, c.Signal(syscall.SIGINT))
	c.exits(0, "stopped; to resume")
	s.isClean("a")

	c = s.tune("--hosts", "a,b,c")
	for _, host := range hostNames {
		s.awaitFile(host, "trials/*/nodes.json")
	}
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0, "The run stays on its machines")
	s.tune().exits(2, "is on other machines")
	s.powerOff("a")
	mayLackFirst := s.hasFile("a", "trials/000/result.json")
	t.Log("the first trial has a result on the failed host:", mayLackFirst)
	check(t, s.brake.Release())
	s.awaitFile("b", "trials/004/result.json")

	s.tune("--hosts", "a,b,c").findsTheSame(s.tune("--dir", "alone"), mayLackFirst)
	s.isClean("b", "c")
	s.start("export", "runs/chats-tune", "tuned/").exits(0)
}

func TestAHostWithoutMemoryForTheFirstTrialIsLeftOut(t *testing.T) {
	s := newSite(t, "a")
	writeFile(t, s.laptop, "wide.yaml", `data: {synthetic: {samples: 80000, features: 2, classes: 2}}
model: [{dense: {units: 1000000, activation: relu}}, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {sgd: {learning_rate: {min: 0.01, max: 0.1}}}
batch: {global: 65536, microbatch: 65536}
`)
	s.start("tune", "wide.yaml", "--hosts", "a").exits(1, "a is left out: not enough memory")
}

// The hosts have half a CPU each. The times are those of whole commands, which also copy the program.
func TestASearchIsFasterOnThreeHosts(t *testing.T) {
	if !*full {
		t.Skip("measures time; needs -full and two idle CPUs")
	}
	s := newSite(t, hostNames...)
	check(t, s.brake.Release())
	for _, host := range hostNames {
		g, err := rig.NewCgroup()
		if err != nil {
			t.Skip("needs cgroups: ", err)
		}
		cleanUp(t, func() error { s.powerOff(host); return g.Close() })
		check(t, g.LimitCPU(0.5, 20*time.Millisecond))
		for pid := range s.processes(host) {
			check(t, g.Add(pid))
		}
	}
	writeFile(t, s.laptop, "search.yaml", `data: {synthetic: {samples: 4000, features: 64, classes: 10}}
model: [{dense: {units: 256, activation: relu}}, {dense: {units: 256, activation: relu}}, {dense: {units: 10, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {min: 0.00001, max: 0.001, log: true}}}
batch: {global: 64, microbatch: 32}
epochs: 18
tune: {trials: 18}
`)
	search := func(hosts string) (command, float64) {
		check(t, os.RemoveAll(filepath.Join(s.home("a"), ".dlnode")))
		began := time.Now()
		c := s.start("tune", "search.yaml", "--workers", "1", "--threads", "1", "--hosts", hosts, "--dir", hosts)
		c.exits(0)
		return c, time.Since(began).Seconds()
	}
	three, fast := search("a,b,c")
	one, slow := search("a")
	three.findsTheSame(one, false)
	t.Logf("one host: %.1f s, three hosts: %.1f s, speedup %.2f", slow, fast, slow/fast)
	if slow/fast < 2.4 {
		t.Errorf("the speedup is below 2.4:\n%s", readFile(t, three.log))
	}
}
