package main

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/job"
)

func (m *Main) newCheckpointCommand() *cobra.Command {
	return group("checkpoint", "List, verify and copy checkpoints", m.newCheckpointLsCommand(), m.newCheckpointVerifyCommand(),
		m.newCheckpointPullCommand(), m.newCheckpointTarCommand())
}

const (
	checkpointDirHelp = "DIR is a checkpoint, a directory of checkpoints, a run directory, or the address of a bucket,\n" +
		"s3://BUCKET/PREFIX."
	checkpointHelp = "CHECKPOINT is a checkpoint, or a run directory, whose newest undamaged checkpoint is used.\n" +
		"Of a search, it is that of the best trial. The address of a bucket, s3://BUCKET/PREFIX, works, too."
)

func (m *Main) newCheckpointLsCommand() *cobra.Command {
	var asJSON, quick bool
	c := &cobra.Command{
		Use:   "ls DIR",
		Short: "List checkpoints and their damage",
		Long:  "List checkpoints, after reading every byte of them.\n" + checkpointDirHelp,
		Args:  takes("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			return m.listCheckpoints(args[0], quick, asJSON)
		},
	}
	c.Flags().BoolVar(&quick, "quick", false, "read only the manifests; damage to other files is not found")
	c.Flags().BoolVar(&asJSON, "json", false, "print a JSON array")
	return c
}

// checkpointRow is a checkpoint in the output of ls.
type checkpointRow struct {
	Path        string `json:"path"`
	Run         string `json:"trajectory,omitempty"` // run fingerprint
	Version     uint64 `json:"transition"`           // state version
	Step        uint64 `json:"step"`
	Epoch       int    `json:"epoch"`
	Bytes       int64  `json:"bytes,omitempty"`
	StateSHA256 string `json:"state_sha256,omitempty"` // of the manifest, which has the digests of all files
	ModelSHA256 string `json:"model_sha256,omitempty"` // of model.safetensors
	Damage      string `json:"damage,omitempty"`
}

func (m *Main) listCheckpoints(dir string, quick, asJSON bool) error {
	found, err := m.find(dir)
	if err != nil {
		return err
	}
	rows := make([]checkpointRow, len(found.entries))
	for i, e := range found.entries {
		rows[i] = rowOf(e)
		if damage := found.damage(e, quick); damage != nil {
			rows[i].Damage = damageText(e.Path, damage)
		}
	}
	if asJSON {
		enc := json.NewEncoder(m.Stdout)
		enc.SetIndent("", "  ")
		return enc.Encode(rows)
	}
	return m.printCheckpoints(rows)
}

func rowOf(e checkpoint.Entry) checkpointRow {
	r := checkpointRow{Path: e.Path, Version: e.Transition}
	if e.Err != nil {
		return r // the manifest is damaged
	}
	state, model := e.Manifest.Digest(), e.Manifest.ModelDigest()
	r.Run, r.Step, r.Epoch = e.Manifest.Trajectory.String(), e.Manifest.Step, e.Manifest.Epoch
	r.Bytes = e.Manifest.Bytes()
	r.StateSHA256, r.ModelSHA256 = hex.EncodeToString(state[:]), hex.EncodeToString(model[:])
	return r
}

// printCheckpoints prints a table of checkpoints, then the damage.
func (m *Main) printCheckpoints(rows []checkpointRow) error {
	w := tabwriter.NewWriter(m.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "RUN FINGERPRINT\tVERSION\tSTEP\tEPOCH\tSIZE\tMODEL SHA-256")
	for _, r := range rows {
		if r.Run == "" {
			fmt.Fprintf(w, "%s\t%d\t?\t?\t?\t?\n", filepath.Base(filepath.Dir(r.Path)), r.Version)
		} else {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%s\n", r.Run[:16], r.Version, r.Step, r.Epoch, byteCount(r.Bytes), r.ModelSHA256)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, r := range rows {
		if r.Damage != "" {
			fmt.Fprintf(m.Stdout, "damaged: %s\n", r.Damage)
		}
	}
	return nil
}

func (m *Main) newCheckpointVerifyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "verify DIR",
		Short: "Verify every byte of checkpoints",
		Long: "Compare the size and SHA-256 of every file with the manifest. The exit code is 1 if a checkpoint\n" +
			"is damaged. " + checkpointDirHelp,
		Args: takes("DIR"),
		RunE: func(_ *cobra.Command, args []string) error { return m.verifyCheckpoints(args[0]) },
	}
}

func (m *Main) verifyCheckpoints(dir string) error {
	found, err := m.find(dir)
	if err != nil {
		return err
	}
	damaged := 0
	for _, e := range found.entries {
		if err := found.damage(e, false); err != nil {
			damaged++
			fmt.Fprintf(m.Stdout, "damaged: %s\n", damageText(e.Path, err))
			continue
		}
		fmt.Fprintf(m.Stdout, "ok:      %s\n", e.Path)
	}
	if damaged > 0 {
		return exit(codeFailed, fmt.Errorf("%d of %d checkpoints are damaged", damaged, len(found.entries)))
	}
	return nil
}

// checkpoints are the checkpoints that a path on the command line stands for.
type checkpoints struct {
	store   *checkpoint.Store
	entries []checkpoint.Entry // by run and state version, at least one
	single  bool               // the path is that of one checkpoint
	failed  func() error       // why a bucket could not be read, which the store takes for damage; nil for a directory
}

// findCheckpoints finds the checkpoints of a path: a run directory, its directory of checkpoints,
// the directory of one run in it, or one checkpoint. For the directory of a search, they are those of its best trial.
func findCheckpoints(path string) (*checkpoints, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, exit(codeData, namesRun(err))
	} else if !info.IsDir() {
		return nil, exit(codeData, fmt.Errorf("%s is a file (want a run directory or a checkpoint, which is a directory, too)", path))
	}
	if base := filepath.Base(path); base == "." || base == ".." {
		abs, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		path = abs
	}
	path = filepath.Clean(path)
	for _, dir := range []string{path, filepath.Join(path, "checkpoints"), filepath.Dir(path), filepath.Dir(filepath.Dir(path))} {
		found, err := listWithin(dir, path)
		if err != nil || len(found.entries) > 0 {
			return found, exit(codeData, err)
		}
	}
	if _, err := os.Stat(filepath.Join(path, "manifest.json")); err == nil {
		return movedCheckpoint(path)
	}
	if _, err := os.Stat(tuner.Dir(path).Search()); err == nil {
		return findBest(path)
	}
	if _, err := os.Stat(filepath.Join(path, tuner.JobName)); err == nil && filepath.Base(filepath.Dir(path)) == "trials" {
		return nil, exit(codeData, fmt.Errorf("no checkpoints in %s: only those of the best trials are kept, as many as tune.keep in the search file says", path))
	}
	return nil, exit(codeData, fmt.Errorf("no checkpoints in %s (want a run directory or a checkpoint)", path))
}

// listWithin lists the checkpoints of the store in dir that are at path or below it.
func listWithin(dir, path string) (*checkpoints, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return nil, err
	}
	entries, err := store.List()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) && dir != path {
		return &checkpoints{}, nil
	}
	if err != nil {
		return nil, err
	}
	found := &checkpoints{store: store, entries: slices.DeleteFunc(entries, func(e checkpoint.Entry) bool {
		return e.Path != path && !strings.HasPrefix(e.Path, strings.TrimSuffix(path, "/")+"/")
	})}
	found.single = len(found.entries) == 1 && found.entries[0].Path == path
	return found, nil
}

// movedCheckpoint returns a checkpoint that was moved or copied out of its store.
func movedCheckpoint(path string) (*checkpoints, error) {
	store, err := checkpoint.Open(checkpoint.OS(), filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	e := checkpoint.Entry{Path: path}
	snap, err := store.Load(path)
	if err != nil {
		e.Err = err
	} else {
		e.Manifest, e.Transition = checkpoint.Describe(snap), snap.Transition
	}
	return &checkpoints{store: store, entries: []checkpoint.Entry{e}, single: true}, nil
}

// damage returns what is wrong with a checkpoint, nil if it is undamaged. With quick it reads only
// the manifest.
func (c *checkpoints) damage(e checkpoint.Entry, quick bool) error {
	if e.Err != nil || quick {
		return e.Err
	}
	err := c.store.Verify(e.Path)
	if c.failed != nil && c.failed() != nil {
		return c.failed()
	}
	return err
}

// damageText returns the path of the damaged file and what is wrong with it.
func damageText(path string, err error) string {
	if d := (*checkpoint.Damage)(nil); errors.As(err, &d) {
		return d.Error()
	}
	return path + ": " + err.Error()
}

// loadCheckpoint loads the checkpoint at a path, or the newest undamaged one below it. It returns
// the path of the checkpoint, and prints which damaged ones it skipped.
func (m *Main) loadCheckpoint(path string) (*checkpoint.Snapshot, string, error) {
	found, err := m.findRunCheckpoints(path)
	if err != nil {
		return nil, "", err
	}
	for _, e := range slices.Backward(found.entries) {
		snap, err := found.store.Load(e.Path)
		if err == nil {
			return snap, e.Path, nil
		}
		if found.failed != nil && found.failed() != nil {
			return nil, "", bucketError(found.failed())
		}
		if found.single {
			return nil, "", exit(codeData, err)
		}
		m.reportSkipped(e.Path, err)
	}
	return nil, "", exit(codeData, fmt.Errorf("no undamaged checkpoint in %s", path))
}

// reportSkipped prints that a damaged checkpoint is not used.
func (m *Main) reportSkipped(path string, damage error) {
	fmt.Fprintf(m.Stderr, "dlnode: skipped a damaged checkpoint: %s\n", damageText(path, damage))
}

// findRunCheckpoints is findCheckpoints for a path that has to stand for a single run. Of runs that
// went on with another end it takes the one that got furthest.
func (m *Main) findRunCheckpoints(path string) (*checkpoints, error) {
	found, err := m.find(path)
	if err != nil {
		return nil, err
	}
	var dirs []string // of the runs
	for _, e := range found.entries {
		dirs = append(dirs, dirOf(e.Path))
	}
	if dirs = slices.Compact(dirs); len(dirs) == 1 {
		return found, nil
	}
	runs, err := found.store.Trajectories()
	if err != nil {
		return nil, exit(codeData, err)
	}
	if len(runs) == 0 || slices.ContainsFunc(runs[1:], func(r checkpoint.Run) bool { return !job.DiffersInEnd(runs[0].Job, r.Job) }) {
		return nil, usage("%s has checkpoints of %d runs: name one of %s", path, len(dirs), strings.Join(dirs, ", "))
	}
	furthest := slices.MaxFunc(runs, func(a, b checkpoint.Run) int { return cmp.Compare(a.Newest.Transition, b.Newest.Transition) })
	found.entries = slices.DeleteFunc(found.entries, func(e checkpoint.Entry) bool {
		return dirOf(e.Path) != dirOf(furthest.Newest.Path)
	})
	return found, nil
}
