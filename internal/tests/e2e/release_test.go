//go:build unix

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
)

// release describes the runs that a release has stored, with their jobs and data. NAME.json in testdata/releases has
// the description, and NAME.tar.gz the files. NAME begins with the release's commit, which is also the directory of
// the archive in which the commands run. All expected values come from that release, so they must never change.
type release struct {
	Numerics int
	Finished []string // run directories
	Outputs  []struct {
		Command []string
		Want    []any // the JSON values that the release printed
	}
	Unfinished []struct {
		Dir     string
		Command []string // resumes the run
		Step    uint64   // from which it resumes
		Model   string   `json:"model_sha256"` // with which the release ends it
	}
	FurtherCommands [][]string `json:"further_commands"` // these only have to succeed
}

// releases returns the descriptions by their names.
func releases(t *testing.T) map[string]release {
	files, err := filepath.Glob("testdata/releases/*.json")
	check(t, err)
	all := map[string]release{}
	for _, file := range files {
		var r release
		decoder := json.NewDecoder(strings.NewReader(readFile(t, file)))
		decoder.DisallowUnknownFields()
		check(t, decoder.Decode(&r))
		all[strings.TrimSuffix(filepath.Base(file), ".json")] = r
	}
	return all
}

func TestEveryOlderNumericsVersionHasStoredRuns(t *testing.T) {
	stored := map[int]bool{}
	for _, r := range releases(t) {
		if len(r.Finished) > 0 && len(r.Outputs) > 0 && len(r.Unfinished) > 0 {
			stored[r.Numerics] = true
		}
	}
	for version := numerics.Oldest; version < numerics.Newest; version++ {
		if !stored[version] {
			t.Errorf("testdata/releases lacks a finished and an unfinished run of numerics version %d", version)
		}
	}
}

// This test has recorded bits, so it is not a long test.
func TestStoredRunsOfReleasesOpenAndResume(t *testing.T) {
	t.Parallel()
	buildProgram(t)
	for name, r := range releases(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := unpackRelease(t, name)
			for _, run := range r.Finished {
				files.dlnode("checkpoint", "verify", run)
				files.dlnode("explain", run)
			}
			for _, o := range r.Outputs {
				got := jsonValues(t, files.dlnode(o.Command...))
				if err := matchJSON(got, o.Want); err != nil {
					t.Errorf("%q: %v", o.Command, err)
				}
			}
			for _, run := range r.Unfinished {
				if step := files.resume(run.Dir, run.Command); step != run.Step {
					t.Errorf("%s resumed at step %d, want %d", run.Dir, step, run.Step)
				}
				if model := files.latestModel(run.Dir); model != run.Model {
					t.Errorf("%s ends with the model %s, want %s", run.Dir, model, run.Model)
				}
			}
			for _, command := range r.FurtherCommands {
				files.dlnode(command...)
			}
		})
	}
}

// releaseFiles is an unpacked archive of testdata/releases.
type releaseFiles struct {
	t   *testing.T
	dir string
}

func unpackRelease(t *testing.T, name string) releaseFiles {
	root := t.TempDir()
	output(t, exec.Command("tar", "-xzf", filepath.Join("testdata", "releases", name+".tar.gz"), "-C", root))
	commit, _, _ := strings.Cut(name, "-")
	return releaseFiles{t, filepath.Join(root, commit)}
}

// dlnode runs the program among the files, and returns its standard output.
func (f releaseFiles) dlnode(args ...string) string {
	f.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = f.dir
	return output(f.t, cmd, "DLNODE_DATA="+filepath.Join(f.dir, "cache"))
}

// resume runs a command that trains a run, and returns the lowest step at which a node has started.
func (f releaseFiles) resume(run string, command []string) uint64 {
	before := f.journals(run)
	f.dlnode(command...)
	var starts []uint64
	for path, records := range f.journals(run) {
		for _, r := range records[len(before[path]):] {
			if r.T == "start" {
				starts = append(starts, r.Step)
			}
		}
	}
	if starts == nil {
		f.t.Fatalf("no node of %s has started", run)
	}
	return slices.Min(starts)
}

// journals returns the records of each journal of a run, by its path.
func (f releaseFiles) journals(run string) map[string][]journal.Record {
	all := map[string][]journal.Record{}
	for _, nodes := range []string{".", "node-*"} {
		paths, err := filepath.Glob(filepath.Join(f.dir, run, nodes, rundir.JournalName))
		check(f.t, err)
		for _, path := range paths {
			file, err := journal.Read(path)
			check(f.t, err)
			if len(file.Flaws) > 0 {
				f.t.Errorf("corrupt lines: %v", file.Flaws)
			}
			all[path] = file.Records
		}
	}
	return all
}

// latestModel returns the SHA-256 of the weights in the latest checkpoint of a run.
func (f releaseFiles) latestModel(run string) string {
	var checkpoints []struct {
		Model string `json:"model_sha256"`
	}
	check(f.t, json.Unmarshal([]byte(f.dlnode("checkpoint", "ls", "--json", run)), &checkpoints))
	return checkpoints[len(checkpoints)-1].Model
}

// jsonValues decodes a sequence of JSON values.
func jsonValues(t *testing.T, text string) (values []any) {
	decoder := json.NewDecoder(strings.NewReader(text))
	for {
		var v any
		err := decoder.Decode(&v)
		if err == io.EOF {
			return values
		}
		check(t, err)
		values = append(values, v)
	}
}

// matchJSON returns an error if two decoded JSON values differ. An object may have gained fields. Numbers may differ
// in their last digits, since only training promises the same bits.
func matchJSON(got, want any) error {
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for key := range want {
			if err := matchJSON(object[key], want[key]); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
		return nil
	case []any:
		if list, ok := got.([]any); ok && len(list) == len(want) {
			for i := range want {
				if err := matchJSON(list[i], want[i]); err != nil {
					return fmt.Errorf("element %d: %w", i, err)
				}
			}
			return nil
		}
	case float64:
		if number, ok := got.(float64); ok && math.Abs(number-want) < 1e-5*max(1, math.Abs(want)) {
			return nil
		}
	default:
		if got == want {
			return nil
		}
	}
	return fmt.Errorf("got %v, want %v", got, want)
}
