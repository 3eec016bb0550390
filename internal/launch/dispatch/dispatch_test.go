package dispatch

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/rundir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// outcome returns a value, or an error without the path of a file.
func outcome(value any, err error, path string) string {
	if err != nil {
		return strings.ReplaceAll(err.Error(), path, "FILE")
	}
	return fmt.Sprint(value)
}

func TestHostFiles(t *testing.T) {
	for text, want := range map[string]string{
		"a slots=4\nb slots=4 max_slots=8\n":        "[a b]",
		"\ufeff# mine\r\na\r\n\r\nb:4 # MPICH\r\na": "[a b]",
		"a\rb slots = 2\r":                          "[a b]",
		"\xff\xfea\x00\n\x00b\x00":                  "[a b]",
		"ada@a.lan\nssh://ada@b:2222\nfe80::1\n":    "[ada@a.lan ssh://ada@b:2222 fe80::1]",
		"a b\n":                                     `FILE:1: "b" follows the host`,
		"a\n-oProxyCommand=x\n":                     `FILE:2: "-oProxyCommand=x" is not a host`,
		"$(id)\n":                                   "is not a host",
		"a,b\n":                                     "is not a host",
		"x@-a\n":                                    "is not a host",
		"# none\n":                                  "FILE has no host",
	} {
		path := writeFile(t, text)
		hosts, err := ReadHosts(nil, path)
		if got := outcome(hosts, err, path); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
	if _, err := ReadHosts([]string{"a:2222"}, ""); err == nil || !strings.Contains(err.Error(), "write ssh://a:2222") {
		t.Errorf("a port: got the error %v", err)
	}
}

func TestNodesHaveSafeAndDistinctNames(t *testing.T) {
	r := &record{ID: randomID()}
	var got []string
	for _, name := range []string{"a", "ada@a", "ssh://ada@a:22", "fe80::1", "größe", "火", strings.Repeat("x", 70), strings.Repeat("x", 71)} {
		got = append(got, r.add(name).Node)
	}
	long := strings.Repeat("x", 56)
	if want := []string{"a", "a-2", "a-22", "fe80-1", "gr-e", "host", long, long + "-2"}; !slices.Equal(got, want) || r.add("a") != nil {
		t.Errorf("got %q, want %q", got, want)
	}
	becomeNewUser(t)
	dir := rundir.Dir(t.TempDir())
	for _, node := range []string{"a", "a;b"} {
		r.Machines[0].Node = node
		if err := r.write(dir); err != nil {
			t.Fatal(err)
		}
		if _, err := readRecord(dir); (err == nil) != (node == "a") {
			t.Errorf("a record with the node %q: got the error %v", node, err)
		}
	}
}

func TestAnAdoptedRunRemembersWhichHostsWereReleased(t *testing.T) {
	rec := &record{Machines: []*Machine{{Node: "a", Used: true, Unlisted: true}, {Node: "b", Used: true, Settled: true}}}
	before := host.Entry{Orders: *rec.orders(rec.Machines[1])}
	rec.Machines[0].Settled = true
	after := host.Entry{Orders: *rec.orders(rec.Machines[1])}
	if !wasReleased("a", []host.Entry{after}) {
		t.Error("a host that may be turned off is needed again")
	}
	if wasReleased("a", []host.Entry{after, before}) || wasReleased("b", []host.Entry{after}) {
		t.Error("a host that may have trained counts as released")
	}
}

func TestScriptsPassThroughEveryLoginShell(t *testing.T) {
	if strings.ContainsAny(script, "'\\\n!") {
		t.Error("a script has a character that csh or fish interprets within single quotes")
	}
}

func TestKubernetesGivesTheReason(t *testing.T) {
	container := func(state string) string {
		return `{"status": {"containerStatuses": [{"name": "dlnode", ` + state + `}]}}`
	}
	for _, c := range []struct {
		pod, want string
		pending   bool
	}{
		{container(`"state": {"running": {}}`), "<nil>", false},
		{container(`"state": {"waiting": {"reason": "ContainerCreating"}}`), "its container is being created", true},
		{container(`"state": {"waiting": {"reason": "ErrImagePull", "message": "denied"}}`), "ErrImagePull: denied", true},
		{container(`"state": {"waiting": {"reason": "ImagePullBackOff", "message": "denied"}}`), "ImagePullBackOff: denied", false},
		{container(`"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"reason": "OOMKilled", "exitCode": 137}}`), "OOMKilled with exit code 137", false},
		{container(`"state": {"terminated": {"reason": "OOMKilled", "exitCode": 137}}`), "OOMKilled with exit code 137", true},
		{`{"status": {"initContainerStatuses": [{"name": "mesh", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}}`, "init container mesh: CrashLoopBackOff", false},
		{`{"status": {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "taint"}]}}`, "Unschedulable: taint", true},
	} {
		var p pod
		if err := json.Unmarshal([]byte(c.pod), &p); err != nil {
			t.Fatal(err)
		}
		if err := p.obstacle(); !strings.Contains(fmt.Sprint(err), c.want) || errors.As(err, new(pendingError)) != c.pending {
			t.Errorf("got %#v, want %s", err, c.want)
		}
	}
}

func TestPatches(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeffspec:\r\n  replicas: 1\r\n": "map[apiVersion:apps/v1 kind:StatefulSet metadata:map[name:dlnode] spec:map[replicas:1]]",
		`[{"op": "remove", "path": "/x"}]`: "[map[op:remove path:/x]]",
		"tolerations: []":                  "FILE has no spec",
		"":                                 "FILE has no spec",
		"spec: [":                          "FILE: yaml: line 1",
	} {
		path := writeFile(t, text)
		patch, err := readPatch(path)
		if got := outcome(patch, err, path); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
