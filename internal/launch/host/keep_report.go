package host

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"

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
	text, err := json.Marshal(k.state)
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

// Line implements runner.Reporter.
func (k *keeper) Line(l train.Line) {
	switch {
	case l.Progress != nil:
		k.mu.Lock()
		defer k.mu.Unlock()
		k.state.Progress = l.Progress
	case l.Ready != nil:
		k.update(func(s *State) { s.Ready = l.Ready })
	case l.Event != nil && l.Event.EventKind() == report.EventData:
		k.update(func(s *State) { s.Found = true })
	case l.Result == nil:
		k.appendLine(l)
	}
}

func (k *keeper) appendLine(l train.Line) {
	f, err := os.OpenFile(k.Dir.linesFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(l), f.Close())
	}
	if err != nil {
		k.Config.Log.Warn("cannot record an event", "error", err)
	}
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
