package host

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
	"time"
)

// A run may stay on its hosts while dlnode is updated. The files in testdata are a host's files from a release, shortened.
func TestTheFilesOfAReleasedHostAreReadWhole(t *testing.T) {
	dir := Dir("testdata/6110581")
	orders, err := dir.ordersOf("d48c4a0a15ee")
	if err != nil || orders == nil || orders.Node != "b" || orders.WaitForState != 10*time.Minute {
		t.Fatalf("got the orders %+v and the error %v", orders, err)
	}
	state, err := dir.state(orders)
	if err != nil || state.Phase != Finished || state.Result == nil || state.Result.Step != 150 || state.Memory.Ahead.ID != "a" {
		t.Errorf("got the state %+v and the error %v", state, err)
	}
	for file, value := range map[string]any{dir.ordersFile(): new(Orders), dir.stateFile(): new(State)} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		strict := json.NewDecoder(bytes.NewReader(text))
		strict.DisallowUnknownFields()
		if err := strict.Decode(value); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}
