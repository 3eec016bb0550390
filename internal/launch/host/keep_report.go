package host

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// commit changes the state, and saves it. It doesn't sync the file, since a restarted node recovers its position from
// its checkpoints.
func (k *keeper) commit(change func(*State)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	change(&k.state)
	temp := k.Dir.stateFile() + ".new"
	text, err := json.Marshal(k.current())
	if err == nil {
		err = os.WriteFile(temp, text, 0o600)
	}
	if err != nil {
		return err
	}
	return files.Rename(temp, k.Dir.stateFile())
}

// update is like commit, but only logs an error, since the next change saves the state again.
func (k *keeper) update(change func(*State)) {
	if err := k.commit(change); err != nil {
		k.Config.Log.Warn("cannot save the state", "error", err)
	}
}

// current returns the state, with the node's latest sign of life. The caller holds mu.
func (k *keeper) current() State {
	s := k.state
	s.Heard = time.Now()
	if !k.probes.Live() { // the node's loop, which reports the progress also during a long step, is blocked
		s.Heard = s.Progressed
	}
	if unsaved := k.unsaved.Load(); unsaved != nil {
		s.Unsaved = unsaved.describe()
	}
	return s
}

// view answers keeperReport.
func (k *keeper) view(offset int64) (v keeperView, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	v.State = k.current()
	if !k.isReleased() { // otherwise it is about to end
		v.Lingers = k.lingers
	}
	v.Lines, err = wholeLines(k.Dir.linesFile(), k.unwritten, offset)
	return v, err
}

// Line implements runner.Reporter.
func (k *keeper) Line(l train.Line) {
	switch {
	case l.Progress != nil:
		k.mu.Lock()
		defer k.mu.Unlock()
		k.state.Progress, k.state.Progressed = l.Progress, time.Now()
	case l.Ready != nil:
		k.update(func(s *State) { s.Ready = l.Ready })
	case l.Event != nil && l.Event.EventKind() == report.EventData:
		k.update(func(s *State) { s.Found = true })
	case l.Result == nil:
		k.appendLine(l)
	case l.Result.Error != "":
		k.failed.Store(l.Result)
	}
}

// appendLine adds a line to lines.jsonl. What the disk rejects waits in memory for the next call.
func (k *keeper) appendLine(l train.Line) {
	text, err := json.Marshal(l)
	if err == nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		if len(k.unwritten) < maxLines {
			k.unwritten = append(append(k.unwritten, text...), '\n')
		}
		err = k.writeLines()
	}
	if err != nil {
		k.Config.Log.Warn("cannot record an event", "error", err)
	}
}

// writeLines writes the unwritten lines. The caller holds mu.
func (k *keeper) writeLines() error {
	f, err := os.OpenFile(k.Dir.linesFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	n, err := f.Write(k.unwritten)
	k.unwritten = k.unwritten[n:]
	return errors.Join(err, f.Close())
}

// warn logs a warning, and passes it to the client.
func (k *keeper) warn(text string) { k.Log().Warn(text) }

// Log implements runner.Reporter.
func (k *keeper) Log() *slog.Logger {
	return slog.New(slog.NewMultiHandler(k.Config.Log.Handler(), ui.Handler{Level: slog.LevelWarn, Func: func(r slog.Record) {
		if text, kind := ui.RecordText(r); kind == "" { // an event has a line of its own
			k.appendLine(train.Line{Event: &train.Event{Time: r.Time, Kind: Warning, Text: text}})
		}
	}}))
}

// Result implements runner.Reporter.
func (k *keeper) Result(r runner.Result) { k.update(func(s *State) { s.Result = &r.Result }) }

// Interactive implements runner.Reporter.
func (k *keeper) Interactive() bool { return false }

// Close implements runner.Reporter.
func (k *keeper) Close() error { return nil }
