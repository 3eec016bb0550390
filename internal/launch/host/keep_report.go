package host

import (
	"encoding/json"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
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
		s.Unsaved = &Saved{Newest: unsaved.Snapshot.Transition, Step: unsaved.Snapshot.Step}
	}
	return s
}

// view answers keeperReport.
func (k *keeper) view(offset int64) (v keeperView, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	v.State = k.current()
	v.InMemory = v.State.Unsaved != nil || len(k.unjournaled) > 0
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
	}
}

// appendLine adds a line to lines.jsonl.
func (k *keeper) appendLine(l train.Line) {
	text, err := json.Marshal(l)
	if err == nil {
		err = k.saveLines(append(text, '\n'))
	}
	if err != nil {
		k.Config.Log.Warn("cannot record an event", "error", err)
	}
}

// saveLines writes what lines.jsonl lacks, and then some text. What the disk rejects waits in memory for the next call.
func (k *keeper) saveLines(text []byte) (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.unwritten) < maxLines {
		k.unwritten = append(k.unwritten, text...)
	}
	k.unwritten, err = journal.AppendLines(k.Dir.linesFile(), k.unwritten)
	return err
}

// keepUnjournaled implements agent.Hooks.Unjournaled.
func (k *keeper) keepUnjournaled(text []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unjournaled = text
}

// saveJournal writes what the journal lacks.
func (k *keeper) saveJournal() (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unjournaled, err = journal.AppendLines(k.Dir.run().Journal(), k.unjournaled)
	return err
}

// readJournal is like pull.ReadPart, for the journal with what it lacks.
func (k *keeper) readJournal(offset int64, length int) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	part, size, err := readContinued(k.Dir.run().Journal(), k.unjournaled, offset, length)
	if length == 0 {
		part = strconv.AppendInt(nil, size, 10)
	}
	return part, err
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
