package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/train"
)

// stream DIR NODE PATTERN... waits until what a new reader of a node's live page gets matches all patterns.
func stream(ts *testscript.TestScript, args []string) {
	ts.Check(ts.Exec("dlnode", "secret", "--http-token"))
	token := strings.TrimSpace(ts.ReadFile("stdout"))
	poll(ts, fmt.Sprintf("%q on the page of %s", args[2:], args[1]), func() bool {
		var line string
		for _, n := range rosterOf(ts, args[0]).Nodes {
			if n.Node == args[1] {
				line, _ = firstLine(context.Background(), n.HTTP+"/#token="+token) // the node may still be starting
			}
		}
		return !slices.ContainsFunc(args[2:], func(pattern string) bool { return !regexp.MustCompile(pattern).MatchString(line) })
	})
}

// get CODE DIR PATH [TOKEN] checks the status with which the first node of a run answers a request for a path.
func getPage(ts *testscript.TestScript, args []string) {
	link := rosterOf(ts, args[1]).Nodes[0].HTTP + "/#token=" + strings.Join(args[3:], "")
	answer, err := request(context.Background(), link, args[2])
	ts.Check(err)
	defer answer.Body.Close()
	if strconv.Itoa(answer.StatusCode) != args[0] {
		ts.Fatalf("%s answers with %s", args[2], answer.Status)
	}
}

// request gets a path from the server of a link, with the link's token.
func request(ctx context.Context, link, path string) (*http.Response, error) {
	page, token, _ := strings.Cut(link, "/#token=")
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, page+path, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+token)
	return http.DefaultClient.Do(r)
}

// firstLine returns what a new reader of a link gets.
func firstLine(ctx context.Context, link string) (string, error) {
	answer, err := request(ctx, link, "/api/stream")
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

func TestLaunchPrintsThePageOfTheFirstNode(t *testing.T) {
	var out strings.Builder
	d := plainDisplay(&out)
	ready := printPage(d, access.Credentials{Insecure: true})
	for _, node := range []string{"2", "1", "1"} {
		ready(train.Ready{Node: "node-" + node, HTTP: "http://127.0.0.1:700" + node})
	}
	if err := d.Close(); err != nil || out.String() != "live page: http://127.0.0.1:7001\n" {
		t.Errorf("%q, %v", &out, err)
	}
}
