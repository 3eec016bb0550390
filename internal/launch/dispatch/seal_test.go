//go:build unix

package dispatch

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
)

// recordOn returns the record of a run with one machine.
func recordOn(machine, owner string, pods *Pods) *record {
	return &record{
		ID: "1", Label: host.Label{Owner: owner}, Seeded: true, Pods: pods, Programs: []string{"/bin/sh"},
		Checkpoints: rundir.CheckpointsName,
		Machines:    []*Machine{{Name: machine, Node: "a", Used: true, Addrs: []string{"127.0.0.1:1"}}},
	}
}

// received returns a run directory whose record was sealed on another computer.
func received(t *testing.T, r *record) rundir.Dir {
	dir := rundir.Dir(t.TempDir())
	for _, computer := range []string{"theirs", "mine"} {
		home := t.TempDir()
		t.Setenv("XDG_CONFIG_HOME", home)
		t.Setenv("HOME", home)
		if computer == "theirs" {
			must(t, r.write(dir))
		}
	}
	return dir
}

func TestNoCommandActsOnAReceivedRecord(t *testing.T) {
	bin := t.TempDir()
	for _, program := range []string{"ssh", "kubectl"} {
		must(t, os.WriteFile(filepath.Join(bin, program), []byte("#!/bin/sh\necho \"$*\" >>\"${0%/*}/calls\"\n"), 0o700))
	}
	t.Setenv("PATH", bin)
	const unsealed, unsafe = "no machine was contacted", "has a name that this release of dlnode has not written"
	for _, c := range []struct {
		record *record
		want   string
	}{
		{recordOn("theirs", "eve@there", nil), unsealed},
		{recordOn("theirs", "", nil), unsealed},
		{recordOn("x-0", "", &Pods{Name: "x"}), unsealed},
		{recordOn("-v", localOwner(), nil), unsafe},
		{recordOn("x-0", localOwner(), &Pods{Name: "--v=1"}), unsafe},
	} {
		dir, o := received(t, c.record), Options{Hosts: []string{"mine"}}
		_, statusErr := Status(t.Context(), dir, Options{}, muteReporter{})
		_, fetchErr := Fetch(t.Context(), dir, Options{}, muteReporter{})
		_, stopErr := Stop(t.Context(), dir, Options{}, muteReporter{})
		var node runner.Request
		node.Dir = string(dir)
		_, trainErr := Train(t.Context(), node, o, muteReporter{})
		for i, err := range []error{statusErr, fetchErr, stopErr, trainErr, remove(t, string(dir), true, o)} {
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("command %d on %s: got %v, want %q", i, c.record.Machines[0].Name, err, c.want)
			}
		}
	}
	if calls, err := os.ReadFile(filepath.Join(bin, "calls")); err == nil {
		t.Errorf("the commands have called:\n%.500s", calls)
	}
}

func TestARecordWithoutTheSealNeedsItsOwnerOrItsMachines(t *testing.T) {
	standInKubectl(t, `*whoami*) echo '{"status": {"userInfo": {"username": "ann"}}}';;`)
	for _, c := range []struct {
		record   *record
		options  Options
		accepted bool
	}{
		{recordOn("a", localOwner(), nil), Options{}, true},
		{recordOn("a", "", nil), Options{Hosts: []string{"b", "a"}}, true},
		{recordOn("a", "", nil), Options{Kubernetes: &Kubernetes{}}, false},
		{recordOn("x-0", "ann", &Pods{Name: "x"}), Options{}, true},
		{recordOn("x-0", "eve", &Pods{Name: "x"}), Options{}, false},
		{recordOn("x-0", "", &Pods{Name: "x"}), Options{Kubernetes: &Kubernetes{}}, true},
	} {
		dir := received(t, c.record)
		rec, warnings, err := openWith(t, dir, c.options)
		if (err == nil) != c.accepted {
			t.Errorf("%+v with %+v: %v", c.record, c.options, err)
		}
		if err != nil {
			continue
		}
		if !strings.Contains(warnings, "lacks the seal") || rec.Programs != nil || rec.Machines[0].Addrs != nil {
			t.Errorf("got %+v, and the warnings %q", rec, warnings)
		}
		must(t, rec.write(dir))
		if _, warnings, err := openWith(t, dir, Options{}); err != nil || warnings != "" {
			t.Errorf("after a command has saved the record: %v, %q", err, warnings)
		}
	}
}

func TestTheSealCoversTheWholeRecord(t *testing.T) {
	dir := rundir.Dir(t.TempDir())
	must(t, recordOn("mine", "me@my-former-name", nil).write(dir))
	if rec, warnings, err := openWith(t, dir, Options{}); err != nil || warnings != "" || rec.Programs == nil {
		t.Errorf("got %+v, %q, %v", rec, warnings, err)
	}
	text, err := os.ReadFile(dir.Machines())
	must(t, err)
	must(t, os.WriteFile(dir.Machines(), bytes.Replace(text, []byte("mine"), []byte("theirs"), 1), 0o600))
	if _, _, err := openWith(t, dir, Options{}); !strings.Contains(fmt.Sprint(err), `names the hosts "theirs"`) {
		t.Errorf("a changed record: %v", err)
	}
}

// openWith opens a record as a command with some options does.
func openWith(t *testing.T, dir rundir.Dir, o Options) (_ *record, warnings string, _ error) {
	var log strings.Builder
	s := &site{Options: o, display: &display{log: slog.New(slog.NewTextHandler(&log, nil))}}
	rec, err := s.openRecord(t.Context(), dir)
	return rec, log.String(), err
}
