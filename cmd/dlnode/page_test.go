package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// stream DIR NODE PATTERN... waits until what a new reader of a node's live page gets matches all patterns.
func stream(ts *testscript.TestScript, args []string) {
	poll(ts, fmt.Sprintf("%q on the page of %s", args[2:], args[1]), func() bool {
		var line string
		for _, n := range rosterOf(ts, args[0]).Nodes {
			if n.Node == args[1] {
				line, _ = firstLine(context.Background(), n.HTTP) // the node may still be starting
			}
		}
		return !slices.ContainsFunc(args[2:], func(pattern string) bool { return !regexp.MustCompile(pattern).MatchString(line) })
	})
}

// firstLine returns what a new reader of a page gets.
func firstLine(ctx context.Context, page string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(page, "/")+"/api/stream", nil)
	if err != nil {
		return "", err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	return bufio.NewReader(answer.Body).ReadString('\n')
}

func TestViewShowsARunUntilItIsStopped(t *testing.T) {
	dir := t.TempDir()
	file, run := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "small")
	job := "name: small\ndata: {synthetic: {samples: 100, test_samples: 10, features: 6, classes: 3}}\n" +
		"model: [{dense: {units: 3, activation: softmax}}]\nloss: sparse_categorical_crossentropy\noptimizer: adam\nepochs: 2\n"
	check(t, os.WriteFile(file, []byte(job), 0o600))
	out, printed := io.Pipe()
	m := NewMain(nil, printed, io.Discard, nil)
	if code := m.Run(t.Context(), []string{"run", "--name", "n", "--dir", run, "--http", "127.0.0.1:0", file}); code != codeDone {
		t.Fatalf("training ends with code %d", code)
	}

	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan int, 1)
	go func() { ended <- m.Run(ctx, []string{"view", run}) }()
	link, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	line, err := firstLine(ctx, strings.TrimSpace(link))
	for _, want := range []string{`"name":"small"`, `"state":"finished"`, `"epoch":2`, `"kind":"dense"`, `"optimizer.learning_rate":0.001`, `"predictions":{"epoch":2,"part":"training"`, `"confusion":{"epoch":2`} {
		if !strings.Contains(line, want) {
			t.Errorf("the page lacks %s: %s, %v", want, line, err)
		}
	}
	stop()
	if code := <-ended; code != codeDone {
		t.Errorf("view ends with code %d", code)
	}
}

func TestATakenPortOfAPageIsNoWrongFlag(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	for addr, wrong := range map[string]bool{taken.Addr().String(): false, "127.0.0.1": true, "127.0.0.1:x": true} {
		_, err := quietMain().servePage(httpFlags{addr: addr}, accessFlags{}, false, web.Config{})
		if e := (*exitError)(nil); err == nil || errors.As(err, &e) != wrong {
			t.Errorf("%s: %v", addr, err)
		}
	}
}

func TestAPageShowsOneSearch(t *testing.T) {
	search := "data: {synthetic: {samples: 100, test_samples: 10, features: 6, classes: 3}}\nmodel: [{dense: {units: 3, activation: softmax}}]\n" +
		"loss: sparse_categorical_crossentropy\noptimizer: {adam: {learning_rate: {choice: [0.1, 0.01]}}}\nepochs: 2\nvalidation: {split: 0.1}\n" +
		"tune: {objective: val_loss, trials: 2}\n"
	dirs := []string{t.TempDir(), t.TempDir()}
	for _, dir := range dirs {
		writeFile(t, dir, "search.yaml", search)
	}
	source, err := openViews(dirs[:1], nil)
	check(t, err)
	if s := source.Read(t.Context()).Search; s.Objective != "val_loss" || s.Planned != 2 || len(s.Trials) != 0 {
		t.Errorf("the search is %+v", s)
	}
	if _, err = openViews(dirs, nil); codeOf(err) != codeUsage {
		t.Errorf("two searches: %v", err)
	}
	if _, err = openViews([]string{t.TempDir()}, nil); codeOf(err) != codeData {
		t.Errorf("an empty directory: %v", err)
	}
}

func TestAPageShowsTrialsThatHaveEndedAndThoseInProgress(t *testing.T) {
	text := "data: {synthetic: {samples: 100, test_samples: 10, features: 6, classes: 3}}\nmodel: [{dense: {units: {min: 4, max: 64}}}, {dense: {units: 3, activation: softmax}}]\n" +
		"loss: sparse_categorical_crossentropy\noptimizer: {adam: {learning_rate: {choice: [0.1, 0.01]}}}\nepochs: 2\nvalidation: {split: 0.1}\n" +
		"tune: {objective: val_loss, trials: 3}\n"
	s, err := tune.Parse("search.yaml", []byte(text))
	check(t, err)
	dir := tuner.Dir(t.TempDir())
	write := func(path string, text []byte) { check(t, writeInPlace(path, text)) }
	write(dir.Search(), []byte(text))
	values := s.Suggest(0, nil)
	job, err := s.JobFile(values)
	check(t, err)
	ended := s.Outcome(0, values, []float64{3, 1}, tune.Finished, strings.Repeat("ab", 32))
	write(filepath.Join(string(dir.Trial(0)), "result.json"), ended.Canonical())
	write(dir.Job(1), job)

	v, err := openSearchView(dir)
	check(t, err)
	if len(v.shown.Trials) != 2 {
		t.Fatalf("the trials are %+v, want two", v.shown.Trials)
	}
	first, second := v.shown.Trials[0], v.shown.Trials[1]
	if first.State != "complete" || *first.Score != 1 || len(first.Curve) != 2 || second.State != "training" || second.Score != nil {
		t.Errorf("the trials are %+v and %+v", first, second)
	}
	for _, name := range v.shown.Parameters {
		if one, two := fmt.Sprint(first.Values[name]), fmt.Sprint(second.Values[name]); one != two || one == "<nil>" {
			t.Errorf("%s is %s by the result and %s by the job file", name, one, two)
		}
	}
}

func TestANodeTrainsWithoutItsPageIfThePortIsTaken(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	var log strings.Builder
	cfg := train.Config{Dir: t.TempDir(), Log: slog.New(slog.NewTextHandler(&log, nil))}
	n := &node{runCommand: runCommand{Main: quietMain(), http: httpFlags{addr: taken.Addr().String()}}, cfg: cfg}
	if err := n.openPage(t.Context(), agent.NewPast()); n.page != nil || err != nil || !strings.Contains(log.String(), "training continues without it") {
		t.Errorf("page %v, error %v, log:\n%s", n.page, err, &log)
	}
}

func TestLaunchPrintsThePageOfTheFirstNode(t *testing.T) {
	var out strings.Builder
	d := plainDisplay(&out)
	ready := printPage(d)
	for _, node := range []string{"2", "1", "1"} {
		ready(train.Ready{Node: "node-" + node, HTTP: "http://127.0.0.1:700" + node})
	}
	if err := d.Close(); err != nil || out.String() != "live page: http://127.0.0.1:7001\n" {
		t.Errorf("%q, %v", &out, err)
	}
}
