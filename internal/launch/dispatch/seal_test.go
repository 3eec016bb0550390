package dispatch

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
)

// becomeNewUser gives the test a configuration directory without a key.
func becomeNewUser(t *testing.T) {
	home := t.TempDir()
	for _, variable := range []string{"HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, home)
	}
}

// recordOnHosts returns a new directory, and a record for it with two hosts.
func recordOnHosts(t *testing.T) (rundir.Dir, *record) {
	dir := rundir.Dir(t.TempDir())
	r := newRecord(dir)
	r.add("a")
	r.add("b")
	r.Programs, r.Checkpoints = []string{"program"}, filepath.Join(string(dir), "elsewhere")
	return dir, r
}

// writeAsItIs writes a record without a new seal.
func writeAsItIs(t *testing.T, dir rundir.Dir, r *record) {
	text, err := json.Marshal(r)
	must(t, err)
	must(t, os.WriteFile(dir.Machines(), text, 0o600))
}

func TestOnlyTheUsersOwnRecordIsObeyed(t *testing.T) {
	becomeNewUser(t)
	first, r := recordOnHosts(t)
	must(t, r.write(first))
	dir := rundir.Dir(t.TempDir())
	must(t, os.Rename(first.Machines(), dir.Machines()))
	own, err := requireRecord(dir)
	if err != nil {
		t.Fatalf("after a move: %v", err)
	}

	own.Machines[0].Name = "other"
	writeAsItIs(t, first, own)
	if _, err := requireRecord(first); err == nil {
		t.Error("a record was obeyed whose host someone has changed")
	}

	becomeNewUser(t)
	for _, hosts := range [][]string{nil, {"a", "c"}} {
		if _, err := ownRecord(dir, hosts); err == nil || !strings.Contains(err.Error(), "runs adopt "+r.ID) {
			t.Errorf("another user's record, with the hosts %q: %v", hosts, err)
		}
	}
	_, err = ownRecord(dir, []string{"b", "a", "c"})
	must(t, err)
	adopted, err := requireRecord(dir)
	if err != nil || adopted.Programs != nil || adopted.Checkpoints != rundir.CheckpointsName {
		t.Errorf("after all hosts were named: got %+v and the error %v", adopted, err)
	}
}

func TestARecordWithoutASealMustPredateTheKey(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("every record needs a seal")
	}
	becomeNewUser(t)
	dir, r := recordOnHosts(t)
	for owner, want := range map[string]bool{"": false, "ann@laptop": false, localOwner(): true} {
		r.Label.Owner = owner
		writeAsItIs(t, dir, r)
		if _, err := requireRecord(dir); (err == nil) != want {
			t.Errorf("with the owner %q: %v", owner, err)
		}
	}

	r.Label.Owner = localOwner()
	writeAsItIs(t, dir, r)
	key, err := sealKeyFile()
	if err != nil || !provideSealKey() {
		t.Fatalf("there is no key: %v", err)
	}
	for keyAge, want := range map[time.Duration]bool{-time.Hour: true, time.Hour: false} {
		created := time.Now().Add(-keyAge)
		must(t, os.Chtimes(key, created, created))
		if _, err := requireRecord(dir); (err == nil) != want {
			t.Errorf("with a key of the age %v: %v", keyAge, err)
		}
	}
}
