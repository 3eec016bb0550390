package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

const nodes = 4

// compareWithKill trains the job on one node and on a cluster that loses a node, and fails unless the models are the same.
func (o *options) compareWithKill() error {
	if _, err := o.trainOurs("job.yaml"); err != nil {
		return err
	}
	alone, _, err := outcome(o.path("run"))
	if err != nil {
		return err
	}
	cluster := o.path("cluster")
	survivor, err := o.launchAndKill(cluster)
	if err != nil {
		return err
	}
	together, worlds, err := outcome(filepath.Join(cluster, survivor))
	if err != nil {
		return err
	}
	fmt.Printf("%s, %d steps\n\n| nodes in each step | SHA-256 of the model |\n|---|---|\n| 1 | %s |\n| %v | %s |\n", o.model, o.steps, alone, worlds, together)
	if alone != together {
		return errors.New("the models differ")
	}
	return nil
}

// launchAndKill trains on a cluster, and kills its first node after the first step. It returns the name of another node.
func (o *options) launchAndKill(dir string) (survivor string, err error) {
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	var log bytes.Buffer
	cmd := o.command(o.dlnode, "launch", o.path("job.yaml"), "--dir", dir, "-n", strconv.Itoa(nodes), "--threads", "1", "--no-standby", "--http", "off")
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		return "", err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case failed := <-ended:
			if failed == nil && survivor == "" {
				failed = errors.New("the run ended before the kill")
			}
			if failed != nil {
				return "", errors.Join(err, fmt.Errorf("%s: %w\n%s", cmd, failed, &log))
			}
			return survivor, err
		case <-time.After(100 * time.Millisecond):
			if survivor == "" && err == nil {
				survivor, err = killAfterAStep(dir)
			}
		}
	}
}

// killAfterAStep kills the first node if all nodes are running and have taken a step, and then returns the name of the last one.
func killAfterAStep(dir string) (survivor string, err error) {
	text, err := os.ReadFile(filepath.Join(dir, "nodes.json"))
	if err != nil {
		return "", unlessMissing(err)
	}
	var roster struct{ Nodes []train.Ready }
	if err := json.Unmarshal(text, &roster); err != nil || len(roster.Nodes) < nodes {
		return "", err
	}
	survivor = roster.Nodes[nodes-1].Node
	if _, worlds, err := outcome(filepath.Join(dir, survivor)); err != nil || !slices.Contains(worlds, nodes) {
		return "", unlessMissing(err)
	}
	return survivor, syscall.Kill(roster.Nodes[0].PID, syscall.SIGKILL)
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// outcome reads a node's journal. It returns the SHA-256 of the final model, if there is one, and the number of nodes in each step.
func outcome(dir string) (model string, worlds []int, err error) {
	err = journal.NewTail(filepath.Join(dir, journal.FileName)).Next(func(r *journal.Record) {
		if r.T == "step" && r.Loss != nil {
			worlds = append(worlds, r.World)
		}
		if r.Model != "" {
			model = r.Model
		}
	})
	return model, worlds, err
}
