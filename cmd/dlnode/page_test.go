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
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// stream DIR NODE PATTERN... waits until what a new reader of a node's live page gets matches all patterns.
func stream(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 3 {
		ts.Fatalf("usage: stream DIR NODE PATTERN...")
	}
	var line string
	lacks := func(pattern string) bool { return !regexp.MustCompile(pattern).MatchString(line) }
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		r, err := fleet.ReadRoster(fleet.Layout(ts.MkAbs(args[0])))
		ts.Check(err)
		for _, n := range r.Nodes {
			if n.Node == args[1] {
				line, _ = firstLine(context.Background(), n.HTTP) // the node may still be starting
			}
		}
		if !slices.ContainsFunc(args[2:], lacks) {
			return
		}
	}
	ts.Fatalf("the page of %s lacks one of %q: %s", args[1], args[2:], line)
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
	if err := os.WriteFile(file, []byte(job), 0o600); err != nil {
		t.Fatal(err)
	}
	m := NewMain()
	m.Stderr = io.Discard
	if code := m.Run(t.Context(), []string{"run", "--name", "n", "--dir", run, "--http", "127.0.0.1:0", file}); code != codeDone {
		t.Fatalf("training ends with code %d", code)
	}

	out, printed := io.Pipe()
	m.Stdout = printed
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan int, 1)
	go func() { ended <- m.Run(ctx, []string{"view", run}) }()
	link, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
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
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for addr, wrong := range map[string]bool{taken.Addr().String(): false, "127.0.0.1": true, "127.0.0.1:x": true} {
		_, err := NewMain().servePage(httpFlags{addr: addr}, accessFlags{}, false, web.Config{})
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
		if err := os.WriteFile(filepath.Join(dir, "search.yaml"), []byte(search), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	source, err := openViews(dirs[:1], nil)
	if err != nil {
		t.Fatal(err)
	}
	if s := source.Read(t.Context()).Search; s.Objective != "val_loss" || s.Planned != 2 || len(s.Trials) != 0 {
		t.Errorf("the search is %+v", s)
	}
	_, err = openViews(dirs, nil)
	if e := (*exitError)(nil); !errors.As(err, &e) || e.code != codeUsage {
		t.Errorf("two searches: %v", err)
	}
	_, err = openViews([]string{t.TempDir()}, nil)
	if e := (*exitError)(nil); !errors.As(err, &e) || e.code != codeData {
		t.Errorf("an empty directory: %v", err)
	}
}

func TestAPageShowsTrialsThatHaveEndedAndThoseInProgress(t *testing.T) {
	text := "data: {synthetic: {samples: 100, test_samples: 10, features: 6, classes: 3}}\nmodel: [{dense: {units: {min: 4, max: 64}}}, {dense: {units: 3, activation: softmax}}]\n" +
		"loss: sparse_categorical_crossentropy\noptimizer: {adam: {learning_rate: {choice: [0.1, 0.01]}}}\nepochs: 2\nvalidation: {split: 0.1}\n" +
		"tune: {objective: val_loss, trials: 3}\n"
	s, err := tune.Parse("search.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	dir := tuner.Dir(t.TempDir())
	write := func(path string, text []byte) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write(dir.Search(), []byte(text))
	values := s.Suggest(0, nil)
	job, err := s.JobFile(values)
	if err != nil {
		t.Fatal(err)
	}
	ended := s.Outcome(0, values, []float64{3, 1}, tune.Finished, strings.Repeat("ab", 32))
	write(filepath.Join(string(dir.Trial(0)), "result.json"), ended.Canonical())
	write(dir.Job(1), job)

	v, err := openSearchView(dir)
	if err != nil {
		t.Fatal(err)
	}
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
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	var log strings.Builder
	cfg := train.Config{Dir: t.TempDir(), Log: slog.New(slog.NewTextHandler(&log, nil))}
	page, err := (&Main{}).openPage(t.Context(), runFlags{http: httpFlags{addr: taken.Addr().String()}}, agent.NewPast(), &cfg)
	if page != nil || err != nil || !strings.Contains(log.String(), "training continues without it") {
		t.Errorf("page %v, error %v, log:\n%s", page, err, &log)
	}
}

func TestLaunchPrintsThePageOfTheFirstNode(t *testing.T) {
	var out strings.Builder
	d := (&Main{}).display(&out)
	ready := printPage(d)
	for _, node := range []string{"2", "1", "1"} {
		ready(train.Ready{Node: "node-" + node, HTTP: "http://127.0.0.1:700" + node})
	}
	if err := d.Close(); err != nil || out.String() != "live page: http://127.0.0.1:7001\n" {
		t.Errorf("%q, %v", &out, err)
	}
}
