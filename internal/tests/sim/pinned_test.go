package sim

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each file in testdata/schedules has the options that Draw returned for a seed when that failed, so changes to Draw do
// not alter it. The seed still determines delays and victims.
func TestPinnedSchedules(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/schedules/*.json")
	if len(files) == 0 {
		t.Fatal("no schedules found")
	}
	byName := map[string]*Workload{}
	for _, w := range slices.Concat(workloads(t), shardedWorkloads(t)) {
		byName[w.Name] = w
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			var pinned struct {
				Failure   string    // what went wrong
				Workloads [2]string // of the first and the second run
				Incidents []string
				Options   Options
			}
			in := json.NewDecoder(strings.NewReader(readFile(t, file)))
			in.DisallowUnknownFields()
			if err := in.Decode(&pinned); err != nil {
				t.Fatal(err)
			}
			o := pinned.Options
			o.Workload, o.OtherWorkload = byName[pinned.Workloads[0]], byName[pinned.Workloads[1]]
			r := rerunTraced(o)
			if !slices.Equal(r.Faults, pinned.Incidents) {
				t.Errorf("the schedule has changed: its incidents are %q, want %q", r.Faults, pinned.Incidents)
			}
			if r.Failure != nil {
				t.Errorf("%s\nthe earlier failure: %s\n%s", r.Failure, pinned.Failure, tail(r.Trace, *traceLines))
			}
		})
	}
}
