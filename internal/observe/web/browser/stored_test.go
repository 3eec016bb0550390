package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// appendLines adds lines of JSON to a file of the workbench.
func (w workbench) appendLines(path string, lines ...object) {
	w.t.Helper()
	path = filepath.Join(w.dir, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		w.t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	for _, line := range lines {
		if err == nil {
			err = json.NewEncoder(f).Encode(line)
		}
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// A storedRun describes the journal of a node that was stopped. Each step has ten samples.
type storedRun struct {
	node       string
	losses     []float64 // as the steps report them
	perEpoch   int       // steps
	validation []float64 // the loss after each epoch
	epochs     int       // of the job
}

// store writes the journal of a run into a directory. An epoch has the loss of its last step, and no learning rate.
func (w workbench) store(dir string, r storedRun) {
	w.t.Helper()
	var lines []object
	began := time.Now().Add(-time.Hour)
	add := func(kind string, fields object) {
		fields["t"], fields["time"] = kind, began.Add(time.Duration(len(lines))*time.Second)
		lines = append(lines, fields)
	}
	add("start", object{"node": r.node, "text": "run in " + dir, "epochs": r.epochs, "steps": r.epochs * r.perEpoch})
	for i, loss := range r.losses {
		step := i + 1
		add("step", object{"kind": "update", "transition": step, "step": step, "world": 1, "samples": 10, "ms": 1, "loss": loss})
		if epoch := step / r.perEpoch; step%r.perEpoch == 0 {
			values := []object{{"name": "loss", "value": loss}, {"name": "val_loss", "value": r.validation[epoch-1]}}
			add("epoch", object{"epoch": epoch, "step": step, "samples": 10 * r.perEpoch, "ms": 1, "values": values})
		}
	}
	add("end", object{"text": "stopped", "step": len(r.losses)})
	w.appendLines(filepath.Join(dir, "journal.jsonl"), lines...)
}

// beginning returns the first entry of a logbook whose client is this process.
func (w workbench) beginning() object {
	w.t.Helper()
	host, err := os.Hostname()
	if err != nil {
		w.t.Fatal(err)
	}
	return object{"t": "begin", "time": time.Now().Unix(), "name": "script", "pid": os.Getpid(), "host": host}
}

// storeFit writes a finished fit of one run with two steps in each epoch. Its model is that of an epoch.
func (w workbench) storeFit(dir, legend string, modelEpoch int, validation ...float64) {
	w.t.Helper()
	steps := 2 * len(validation)
	w.store(dir+"/fit-1", storedRun{"alone", make([]float64, steps), 2, validation, 10})
	w.write(dir+"/fit-1/legend.json", legend)
	w.appendLines(dir+"/fit-1/logbook.jsonl", w.beginning(), object{"t": "run", "run": "fit-1", "curves": true},
		object{"t": "state", "state": "finished", "step": steps, "epoch": modelEpoch})
}

// legendWith returns that of a fit whose loss has a definition, with further fields.
func legendWith(definition, fields string) string {
	const text = `{"metrics": [{"scalar": "loss", "name": "loss", "key": "loss", "better": "lower", "definition": %q}], %s}`
	return fmt.Sprintf(text, definition, fields)
}
