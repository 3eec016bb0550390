package rundir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A job with periods has a run, called a night, for each time that its table has grown. The steps of each night count
// from 0, so each night has its own journals, logs and event files.

// KeptNights is the number of earlier nights whose journals and logs are kept.
const KeptNights = 3

// EventFilePrefix begins the name of each event file for TensorBoard.
const EventFilePrefix = "events.out.tfevents."

// earlier returns the paths of a file for the earlier nights, with the latest first: journal.1.jsonl, journal.2.jsonl.
func earlier(path string) (all []string) {
	ext := filepath.Ext(path)
	for n := 1; n <= KeptNights; n++ {
		all = append(all, fmt.Sprintf("%s.%d%s", strings.TrimSuffix(path, ext), n, ext))
	}
	return all
}

// EarlierJournals returns the paths that the journals of a node's earlier nights can have, with the latest first.
func (d Dir) EarlierJournals() []string { return earlier(d.Journal()) }

// RotateJournal makes a node's journal that of the previous night, and removes the event files that were derived from
// it. The journal is renamed last, so the next process repeats an interrupted call.
func (d Dir) RotateJournal() error {
	if err := d.removeEventFiles(); err != nil {
		return err
	}
	return rotate(d.Journal())
}

// RemoveJournal removes a node's journal and its event files, and then the directories that are left empty.
func (d Dir) RemoveJournal() error {
	if err := d.removeEventFiles(); err != nil {
		return err
	}
	err := files.Remove(d.Journal())
	for _, dir := range []string{d.path(TrainEventsName), d.path(ValidationEventsName), string(d)} {
		if entries, missing := os.ReadDir(dir); missing == nil && len(entries) == 0 {
			err = errors.Join(err, files.Remove(dir))
		}
	}
	return err
}

// RotateLogs makes the logs of the nodes of a launch those of the previous night.
func (d Dir) RotateLogs() error {
	if err := files.Root(d).CheckLinks(logsName); err != nil {
		return err
	}
	entries, err := os.ReadDir(d.Logs())
	err = files.IgnoreMissing(err)
	for _, e := range entries {
		node, isLog := strings.CutSuffix(e.Name(), ".log")
		if isLog && strings.HasPrefix(node, NodePrefix) && !strings.Contains(node, ".") {
			err = errors.Join(err, rotate(d.Log(node)))
		}
	}
	return err
}

// rotate renames a file and its earlier versions, which replaces the oldest.
func rotate(path string) error {
	paths := append([]string{path}, earlier(path)...)
	for i := len(paths) - 1; i > 0; i-- {
		if err := files.IgnoreMissing(files.Rename(paths[i-1], paths[i])); err != nil {
			return err
		}
	}
	return nil
}

// removeEventFiles removes the event files that dlnode has written for a node.
func (d Dir) removeEventFiles() (err error) {
	for _, name := range []string{TrainEventsName, ValidationEventsName, "."} {
		if info, missing := os.Lstat(d.path(name)); missing != nil || name != "." && !info.IsDir() {
			continue // a link leads out of the run
		}
		entries, readErr := os.ReadDir(d.path(name))
		err = errors.Join(err, readErr)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), EventFilePrefix) && strings.Contains(e.Name(), ".dlnode.") {
				err = errors.Join(err, files.IgnoreBusy(files.Remove(filepath.Join(d.path(name), e.Name()))))
			}
		}
	}
	return err
}
