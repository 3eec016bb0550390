package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

func newCheckpointCommand(m *Main) *cobra.Command {
	return group("checkpoint", "List, verify and copy checkpoints", newCheckpointLsCommand(m), newCheckpointVerifyCommand(m),
		newCheckpointPullCommand(m), newCheckpointTarCommand(m))
}

func newCheckpointLsCommand(m *Main) *cobra.Command {
	var asJSON, quick bool
	c := &cobra.Command{
		Use:     "ls DIR",
		Aliases: []string{"list"},
		Short:   "List checkpoints and report corrupt ones",
		Long:    "List checkpoints, after verifying every byte of them.\n\n" + checkpointDirHelp,
		RunE: func(_ *cobra.Command, args []string) error {
			rows, err := listCheckpoints(m, args[0], quick)
			if err != nil {
				return err
			}
			if asJSON {
				m.stdout.json(rows)
			} else {
				printCheckpoints(m.stdout, rows)
			}
			return nil
		},
	}
	c.Flags().BoolVar(&quick, "quick", false, "read only the manifests, if they have the model's SHA-256; corruption in other files is not detected")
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

func listCheckpoints(m *Main, dir string, quick bool) (rows []checkpointRow, err error) {
	found, err := m.findCheckpoints(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range found.Entries {
		_, completed := found.Store.Completed(e)
		r := checkpointRow{Path: e.Path, Version: e.Transition, Damage: corruption(found, e, quick || !completed)}
		if e.Err == nil {
			own, _, _ := found.Store.Stored(e) // without a shared base; e itself after an error, which verifying reports
			r.Run, r.Step, r.Epoch, r.Bytes = e.Manifest.Trajectory.String(), e.Manifest.Step, e.Manifest.Epoch, own.Manifest.Bytes()
			if whole, err := e.Manifest.Whole(); err != nil { // it verifies what it has to hash
				r.Damage = locate.Corruption(e.Path, cmp.Or(found.Failed(), err))
			} else {
				r.StateSHA256, r.ModelSHA256 = fmt.Sprintf("%x", whole.Digest()), fmt.Sprintf("%x", whole.ModelDigest())
			}
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// corruption describes what is wrong with a checkpoint, or returns "" if it is intact. With quick, it checks only the manifest.
func corruption(c *locate.Checkpoints, e checkpoint.Entry, quick bool) string {
	err := e.Err
	if err == nil && !quick {
		err = c.Store.Verify(e.Path)
		err = cmp.Or(c.Failed(), err)
	}
	if err == nil {
		return ""
	}
	return locate.Corruption(e.Path, err)
}

// damageLine labels what is wrong with a checkpoint. One whose content is in another clone of an annex is not corrupt.
func damageLine(damage string) string {
	if strings.Contains(damage, files.ErrDangling.Error()) {
		return "missing: " + damage
	}
	return "corrupt: " + damage
}

// printCheckpoints prints a table of checkpoints, then a line for each corrupt one.
func printCheckpoints(out *printer, rows []checkpointRow) {
	t := table{{"RUN FINGERPRINT", "VERSION", "STEP", "EPOCH", "SIZE", "MODEL SHA-256"}}
	var corrupt []string
	for _, r := range rows {
		if r.Run == "" { // the manifest is corrupt
			t.add(filepath.Base(filepath.Dir(r.Path)), r.Version, "?", "?", "?", "?")
		} else {
			t.add(r.Run[:16], r.Version, r.Step, r.Epoch, byteCount(r.Bytes), cmp.Or(r.ModelSHA256, "?"))
		}
		if r.Damage != "" {
			corrupt = append(corrupt, damageLine(r.Damage))
		}
	}
	out.table(t)
	out.lines(corrupt...)
}

func newCheckpointVerifyCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:   "verify DIR",
		Short: "Verify every byte of checkpoints",
		Long: "Compare the size and SHA-256 of every file with the manifest, and check the run's ledger of trained\n" +
			"records. The exit code is 1 if any is corrupt.\n\n" + checkpointDirHelp,
		RunE: func(_ *cobra.Command, args []string) error { return verifyCheckpoints(m, args[0]) },
	}
}

func verifyCheckpoints(m *Main, dir string) error {
	out := m.stdout
	found, err := m.findCheckpoints(dir)
	if err != nil {
		return err
	}
	corrupt := 0
	for _, e := range found.Entries {
		if text := corruption(found, e, false); text != "" {
			corrupt++
			out.lines(damageLine(text))
		} else {
			out.printf("ok:      %s\n", e.Path)
		}
	}
	if corrupt > 0 {
		err = fmt.Errorf("%d of %d checkpoints are corrupt", corrupt, len(found.Entries))
	}
	return errors.Join(err, verifyLedger(out, found))
}

func verifyLedger(out *printer, found *locate.Checkpoints) error {
	path, err := run.VerifyLedger(found)
	if err != nil {
		out.printf("corrupt: %v\n", err)
		return errors.New("the ledger is corrupt: restore it, or run the training command again to rebuild it")
	}
	if path != "" {
		out.printf("ok:      %s\n", path)
	}
	return nil
}

// pullCommand is dlnode checkpoint pull.
type pullCommand struct {
	*Main
	from   string
	access access.Credentials
}

func newCheckpointPullCommand(m *Main) *cobra.Command {
	cmd := &pullCommand{Main: m}
	c := &cobra.Command{
		Use:   "pull --addr HOST:PORT DIR",
		Short: "Copy the newest checkpoint of a running node",
		Long: "Copy the newest checkpoint of a node to the directory DIR, and verify it. For a finished run that is\n" +
			"the final one, as long as a node is still up (dlnode run --after-end stay). DIR works with 'dlnode\n" +
			"eval' and 'predict', and with --checkpoints and --fork of 'dlnode run'.",
		Args: takes("DIR"),
		RunE: untilCtrlC(cmd.run),
	}
	c.Flags().StringVar(&cmd.from, "addr", "", "`host:port` of a node's gRPC server, which it logs at startup")
	m.addAccessFlags(c, &cmd.access)
	return c
}

func (cmd *pullCommand) run(ctx context.Context, args []string) error {
	if cmd.from == "" {
		return usage("checkpoint pull: --addr is required: " +
			"the host:port of a node's gRPC server, which it logs at startup")
	}
	node, err := callNode(ctx, cmd.from, cmd.access, asOwner)
	if err != nil {
		return err
	}
	node.client.Close() // its calls have a short timeout
	client, err := node.credentials.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	s := node.status
	run, err := hex.DecodeString(s.Trajectory)
	if err != nil || len(run) != 32 {
		return fmt.Errorf("%s has not started a run yet", s.Node)
	}
	snap, skipped, err := pull.Newest(ctx, client.Client, cmd.from, [32]byte(run), nil)
	for _, k := range skipped {
		cmd.notef("skipped a corrupt checkpoint of %s: %s: %s", s.Node, k.Path, k.Reason)
	}
	switch {
	case ctx.Err() != nil:
		return errInterrupted
	case errors.Is(err, checkpoint.ErrNone):
		return fmt.Errorf("%s has no checkpoint yet: during training, only the lowest-ranked nodes write checkpoints (see checkpoint.replicas in the job)", s.Node)
	case err != nil:
		return err
	}
	store, err := checkpoint.Open(checkpoint.OS(), args[0])
	if err != nil {
		return err
	}
	if err := files.MkdirPrivate(args[0]); err != nil {
		return err
	}
	saved, err := store.Save(snap)
	if err != nil {
		return err
	}
	cmd.stdout.printf("%s: step %d of %d, model SHA-256 %x\n", saved.Path, snap.Step, s.Progress.Steps, saved.ModelDigest)
	return nil
}

func newCheckpointTarCommand(m *Main) *cobra.Command {
	var whole bool
	c := &cobra.Command{
		Use:   "tar [CHECKPOINT]",
		Short: "Write a checkpoint to standard output as a tar archive",
		Long: "Verify a checkpoint and write it to standard output as a tar archive. Use it to copy a model out of a\n" +
			"container that has no other tools:\n\n" +
			"  kubectl exec dlnode-0 -- /dlnode checkpoint tar /data/run | tar x\n\n" +
			checkpointHelp + "\n\nWithout it, the newest checkpoint in the directory " + rundir.Parent + " is used.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return writeTar(m, strings.Join(args, ""), whole) },
	}
	c.Flags().BoolVar(&whole, "run", false,
		"write the given run with its newest checkpoint, job, journal, curves and scores, but without records")
	return c
}

func writeTar(m *Main, path string, whole bool) error {
	if asTerminal(m.stdout.w) != nil {
		return usage("checkpoint tar: standard output is a terminal: redirect it to a file (> model.tar) or extract it (| tar x)")
	}
	w := bufio.NewWriterSize(m.stdout, 1<<20)
	if whole {
		return cmp.Or(run.WriteArchive(w, rundir.Dir(cmp.Or(path, "."))), w.Flush())
	}
	if path == "" {
		if _, path = locate.NewestRun(); path == "" {
			return exit(codeData, fmt.Errorf("no checkpoints under the directory %s: specify a run directory", rundir.Parent))
		}
	}
	model, err := m.openRun(path)
	if err != nil {
		return err
	}
	if err := checkpoint.WriteTar(w, model.Snapshot, time.Now()); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return w.Flush()
}
