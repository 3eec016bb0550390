package dispatch

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

// A run may stay on its machines while dlnode is updated. The file in testdata is from a release, with a shortened job and with all
// optional fields added.
func TestTheRecordOfAReleaseIsReadWhole(t *testing.T) {
	dir := rundir.Dir("testdata/6110581")
	r, err := readRecord(dir)
	if err != nil || r == nil || r.ID != "46294abd02be" || !slices.Equal(r.seeds(), []string{"dlnode-hosts:7946", "127.0.0.1:42989", "127.0.0.1:39379"}) {
		t.Fatalf("got the record %+v and the error %v", r, err)
	}
	text, err := os.ReadFile(dir.Machines())
	if err != nil {
		t.Fatal(err)
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	if err := strict.Decode(new(record)); err != nil {
		t.Errorf("%s: %v", dir.Machines(), err)
	}
}
