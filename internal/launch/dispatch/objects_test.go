//go:build unix

package dispatch

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// standInKubectl makes kubectl answer by the branches of a shell's case over its arguments. It has the contexts lab and,
// as the current one, default. calls returns the commands so far.
func standInKubectl(t *testing.T, branches string) (calls func() string) {
	const config = `{"current-context": "default",
		"contexts": [{"name": "lab", "context": {"cluster": "one"}}, {"name": "default", "context": {"cluster": "two"}}],
		"clusters": [{"name": "one", "cluster": {"server": "one"}}, {"name": "two", "cluster": {"server": "two"}}]}`
	path := filepath.Join(t.TempDir(), "kubectl")
	text := "#!/bin/sh\necho \"$*\" >>\"$0.calls\"\ncase \"$*\" in\nconfig*) echo '" + config + "';;\n" + branches + "\nesac\n"
	must(t, os.WriteFile(path, []byte(text), 0o700))
	t.Setenv("PATH", filepath.Dir(path)+":"+os.Getenv("PATH"))
	return func() string {
		text, err := os.ReadFile(path + ".calls")
		must(t, err)
		return string(text)
	}
}

type smallSource struct{ source }

func (smallSource) needs(Kubernetes) (memory, storage int64) { return 1, 1 }
func (smallSource) fingerprint() [32]byte                    { return [32]byte{} }
func (smallSource) probe() *parts.Probe                      { return nil }

func podsClient(rec *record, log io.Writer) *client {
	c := (&site{display: &display{log: slog.New(slog.NewTextHandler(log, nil))}, hosts: new(hosts)}).observer("runs/x", rec)
	c.plan.source = smallSource{}
	return c
}

func TestARunFindsItsStatefulSetByItsID(t *testing.T) {
	set := func(id string) string {
		return `*=lab*statefulset*) echo '{"metadata": {"uid": "u", "annotations": {"dlnode/run": "` + id + `"}}}';;`
	}
	for _, c := range []struct{ name, server, cluster, want string }{
		{"the context was renamed", "one", set("1"), "lab <nil>"},
		{"the name belongs to another run", "one", set("2"), "no longer leads to"},
		{"the context leads to another cluster", "three", "", "no longer leads to"},
		{"all was deleted", "two", "", "and its volumes no longer exist"},
		{"the claims are left", "two", "*volumeclaim*) echo persistentvolumeclaim/data-x-0;;", "but its volumes do"},
	} {
		standInKubectl(t, c.cluster)
		pods := &Pods{Context: "default", Server: c.server, Name: "x", UID: "u"}
		err := podsClient(&record{ID: "1", Seeded: true, Pods: pods}, io.Discard).locate(t.Context())
		if got := fmt.Sprint(pods.Context, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestRightsAreCheckedBeforeAnythingIsCreated(t *testing.T) {
	calls := standInKubectl(t, "*can-i*exec) echo no; exit 1;;")
	err := podsClient(newRecord("x"), io.Discard).providePods(t.Context(), Kubernetes{})
	if !strings.Contains(fmt.Sprint(err), "default: create pod/exec (") || strings.Contains(calls(), "apply") {
		t.Errorf("got the error %v after:\n%s", err, calls())
	}

	calls = standInKubectl(t, `*can-i*networkpolicy) echo no; exit 1;; *budget*=name) echo exists;;
		kustomize*) cat "$2/kustomization.yaml" >>"$0.calls";;`)
	var log strings.Builder
	c := podsClient(newRecord("x"), &log)
	for range 2 { // the second call finds no StatefulSet, but the PodDisruptionBudget
		must(t, c.providePods(t.Context(), Kubernetes{}))
	}
	must(t, c.rec.Pods.release(t.Context()))
	for _, want := range []string{
		"you may not manage a NetworkPolicy", `"target":{"kind":"NetworkPolicy"}`, `"dlnode/run":"` + c.rec.ID,
		`"target":{"kind":"PodDisruptionBudget"}`,
		"persistentvolumeclaim,poddisruptionbudget --selector=app.kubernetes.io/name=dlnode-x-" + c.rec.ID,
	} {
		if got := log.String() + calls(); !strings.Contains(got, want) {
			t.Errorf("no %s in:\n%s", want, got)
		}
	}
	if flag := c.unchangeable(Kubernetes{StorageClass: "fast"}); flag != "--storage-class" {
		t.Errorf("the flag that cannot change is %q", flag)
	}
}

func TestEventsExplainAFailingVolume(t *testing.T) {
	standInKubectl(t, `"get pod"*) echo '{"metadata": {"name": "x-0"}}';;
		*name=data-x-0,type=Warning*) echo '{"items": [{"reason": "ProvisioningFailed", "message": "no such class"}]}';;`)
	if _, err := new(Pods).start(t.Context(), "x-0"); fmt.Sprint(err) != "ProvisioningFailed: no such class" {
		t.Errorf("got the error %v", err)
	}
}

func TestThePodsGetTheVariablesOfTheBucketSecret(t *testing.T) {
	k := Kubernetes{BucketSecret: "reader"}
	text, err := overlay{Kubernetes: k, plan: plan{source: smallSource{}}}.kustomization()
	const want = `containers/0/envFrom","value":[{"secretRef":{"name":"reader"}}]`
	if got := strings.ReplaceAll(string(text), `\`, ""); !strings.Contains(got, want) {
		t.Errorf("got %s: %v", got, err)
	}
}

func TestPodsAskForGPUsAndSeveralOpenAllPorts(t *testing.T) {
	for gpus := range 3 {
		text, err := overlay{Kubernetes: Kubernetes{GPUs: gpus}, plan: plan{source: smallSource{}}}.kustomization()
		got := strings.ReplaceAll(string(text), `\`, "")
		asks := strings.Contains(got, fmt.Sprintf(`"nvidia.com/gpu":"%d"`, gpus))
		opens := strings.Contains(got, "/spec/ingress/0/ports")
		if err != nil || asks != (gpus > 0) || opens != (gpus > 1) {
			t.Errorf("%d GPUs: got %s: %v", gpus, got, err)
		}
	}
}

func TestAPatchOfTheClaimKeepsItsOtherFields(t *testing.T) {
	patch := writeFile(t, "spec: {volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: fast}}]}")
	text, err := overlay{Kubernetes: Kubernetes{Patch: patch}, plan: plan{source: smallSource{}}}.kustomization()
	const want = `{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}},"storageClassName":"fast"}`
	if got := strings.ReplaceAll(string(text), `\`, ""); !strings.Contains(got, want) {
		t.Errorf("got %s: %v", got, err)
	}
}

// muteReporter serves the commands that only log.
type muteReporter struct{ runner.Reporter }

func (muteReporter) Log() *slog.Logger { return slog.New(slog.DiscardHandler) }
func (muteReporter) Close() error      { return nil }

func remove(t *testing.T, run string, discard bool, o Options) error {
	_, err := Remove(t.Context(), Removal{Run: run, Discard: discard, Show: func([]report.MachineStatus) {}}, o, muteReporter{})
	return err
}

func TestVolumesWithoutPodsAreDeletedOnlyWithDiscard(t *testing.T) {
	calls := standInKubectl(t, `*"get statefulset --output"*) echo '{"items": [{
			"metadata": {"name": "x", "annotations": {"dlnode/run": "1", "dlnode/options": "{}", "dlnode/owner": "ann"}},
			"spec": {"replicas": 0, "template": {"spec": {"containers": [{"args": ["host", "keep", "--stay"]}]}}}}]}';;
		*whoami*) echo '{"status": {"userInfo": {"username": "ann"}}}';;
		*"get persistentvolumeclaim"*) echo persistentvolumeclaim/data-x-0;;`)
	for _, discard := range []bool{false, true} {
		err := remove(t, "1", discard, Options{Kubernetes: &Kubernetes{}})
		if deleted := strings.Contains(calls(), "--cascade"); deleted != discard || (err == nil) != discard {
			t.Errorf("discard %t: got the error %v after:\n%s", discard, err, calls())
		}
	}
}

func TestADirectoryCanGiveUpItsCluster(t *testing.T) {
	becomeNewUser(t)
	calls := standInKubectl(t, "")
	dir, pods := t.TempDir(), &Pods{Context: "default", Server: "three", Name: "x", Created: &Kubernetes{}}
	if err := pods.whyMissing(t.Context(), "x-0"); errors.Is(err, errNoVolume) {
		t.Errorf("in another cluster: %v", err)
	}
	must(t, (&record{ID: "1", Seeded: true, Pods: pods}).write(rundir.Dir(dir)))
	for _, discard := range []bool{false, true} {
		if err := remove(t, dir, discard, Options{}); IsDispatched(dir) == discard || strings.Contains(calls(), "delete") {
			t.Errorf("discard %t: got the error %v after:\n%s", discard, err, calls())
		}
	}
}

func TestAFetchedRunSucceedsAlthoughItsObjectsStay(t *testing.T) {
	standInKubectl(t, `*--cascade*|"get pod"*) exit 1;;`)
	for owner, want := range map[string]string{"ann": "cannot delete the objects", "": "another run may use x-1"} {
		rec := &record{Pods: &Pods{Name: "x", Created: &Kubernetes{}}, Machines: []*Machine{{Name: "x-1"}}}
		rec.Label.Owner = owner // early releases have none, and let runs share a StatefulSet
		var log strings.Builder
		c := podsClient(rec, &log)
		c.ctx, c.results = t.Context(), &simUser{safe: simGoal("")}
		if err := c.cleanUp(t.Context()); err != nil || !strings.Contains(log.String(), want) {
			t.Errorf("got the error %v, and no %q in:\n%s", err, want, &log)
		}
	}
}
