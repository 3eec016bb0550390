package main

import (
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

func TestTheHistoryOfAClusterHasItsOwnEpochsAndNames(t *testing.T) {
	const entries = `{"t": "begin", "time": 1, "name": "mine"}
{"t": "legend", "time": 2, "legend": {"metrics": [{"scalar": "error", "name": "error", "key": "error"}]}}
{"t": "epoch", "time": 3, "at": 2, "epoch": 1, "step": 4, "values": {"error": 2.5}, "learning_rate": 0.25}
{"t": "epoch", "time": 4, "at": 3, "epoch": 1, "step": 4, "values": {"val_error": 3.5}}
`
	const want = "run,epoch,step,time,seconds,epoch_seconds,samples,nodes,learning_rate,error,val_error\n" +
		"mine,1,4,,,,,,0.25,2.5,3.5\n"
	dir := t.TempDir()
	cluster := rundir.Dir(dir).Node("cluster-1")
	if err := os.Mkdir(string(cluster), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(cluster.Logbook(), []byte(entries), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, given := range []string{dir, string(cluster)} {
		var out strings.Builder
		m := quietMain()
		m.stdout = m.newPrinter(&out)
		err := printHistory(m, []string{given}, tableFlags{csv: true})
		if err != nil || out.String() != want {
			t.Errorf("the history of %s is %q (%v), want %q", given, &out, err, want)
		}
	}
}
