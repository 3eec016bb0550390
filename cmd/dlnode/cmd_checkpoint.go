package main

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/locate"
)

func (m *Main) newCheckpointCommand() *cobra.Command {
	return group("checkpoint", "List, verify and copy checkpoints", m.newCheckpointLsCommand(), m.newCheckpointVerifyCommand(),
		m.newCheckpointPullCommand(), m.newCheckpointTarCommand())
}

const (
	checkpointDirHelp = "DIR is a checkpoint, a directory of checkpoints, a run directory, or a bucket URL,\n" +
		"s3://BUCKET/PREFIX."
	checkpointHelp = "CHECKPOINT is a checkpoint, a run directory (its newest intact checkpoint is used), the directory\n" +
		"of a search (its best trial is used), or a bucket URL, s3://BUCKET/PREFIX."
)

func (m *Main) newCheckpointLsCommand() *cobra.Command {
	var asJSON, quick bool
	c := &cobra.Command{
		Use:     "ls DIR",
		Aliases: []string{"list"},
		Short:   "List checkpoints and report corrupt ones",
		Long:    "List checkpoints, after verifying every byte of them.\n" + checkpointDirHelp,
		Args:    takes("DIR"),
		RunE: func(_ *cobra.Command, args []string) error {
			return m.listCheckpoints(args[0], quick, asJSON)
		},
	}
	c.Flags().BoolVar(&quick, "quick", false, "read only the manifests; corruption in other files is not detected")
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
	rows := make([]checkpointRow, len(found.Entries))
	for i, e := range found.Entries {
		rows[i] = rowOf(e)
		if damage := verifyCheckpoint(found, e, quick); damage != nil {
			rows[i].Damage = locate.Corruption(e.Path, damage)
		}
	}
	if asJSON {
		return m.printJSON(rows)
	}
	return m.printCheckpoints(rows)
}

func rowOf(e checkpoint.Entry) checkpointRow {
	r := checkpointRow{Path: e.Path, Version: e.Transition}
	if e.Err != nil {
		return r // the manifest is corrupt
	}
	state, model := e.Manifest.Digest(), e.Manifest.ModelDigest()
	r.Run, r.Step, r.Epoch = e.Manifest.Trajectory.String(), e.Manifest.Step, e.Manifest.Epoch
	r.Bytes = e.Manifest.Bytes()
	r.StateSHA256, r.ModelSHA256 = hex.EncodeToString(state[:]), hex.EncodeToString(model[:])
	return r
}

// printCheckpoints prints a table of checkpoints, then a line for each corrupt one.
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
			fmt.Fprintf(m.Stdout, "corrupt: %s\n", r.Damage)
		}
	}
	return nil
}

func (m *Main) newCheckpointVerifyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "verify DIR",
		Short: "Verify every byte of checkpoints",
		Long: "Compare the size and SHA-256 of every file with the manifest. The exit code is 1 if a checkpoint\n" +
			"is corrupt. " + checkpointDirHelp,
		Args: takes("DIR"),
		RunE: func(_ *cobra.Command, args []string) error { return m.verifyCheckpoints(args[0]) },
	}
}

func (m *Main) verifyCheckpoints(dir string) error {
	found, err := m.find(dir)
	if err != nil {
		return err
	}
	corrupt := 0
	for _, e := range found.Entries {
		if err := verifyCheckpoint(found, e, false); err != nil {
			corrupt++
			fmt.Fprintf(m.Stdout, "corrupt: %s\n", locate.Corruption(e.Path, err))
			continue
		}
		fmt.Fprintf(m.Stdout, "ok:      %s\n", e.Path)
	}
	if corrupt > 0 {
		return exit(codeFailed, fmt.Errorf("%d of %d checkpoints are corrupt", corrupt, len(found.Entries)))
	}
	return nil
}
