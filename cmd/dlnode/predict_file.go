package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// This file handles the flag --output of dlnode predict.

// outputFormats maps the extensions of output files to formats.
var outputFormats = map[string]string{".parquet": "parquet", ".csv": "csv", ".jsonl": "json", ".ndjson": "json"}

// checkOutput sets the format to that of the output file, if there is one.
func (cmd *predictCommand) checkOutput(inputs []string) error {
	cmd.allRows = cmd.output != ""
	if cmd.output == "-" && cmd.format == "table" {
		return usage("--output - needs --json or --csv")
	}
	if cmd.output == "" || cmd.output == "-" {
		cmd.output = ""
		return nil
	}
	format, known := outputFormats[strings.ToLower(filepath.Ext(cmd.output))]
	info, err := os.Stat(cmd.output) // writing reports any error
	switch {
	case urls.IsBucket(cmd.output):
		return usage("--output: %s is in a bucket, but must be a local file", cmd.output)
	case !known:
		return usage("--output: %s must end in .parquet, .csv or .jsonl", cmd.output)
	case cmd.format != "table" && cmd.format != format:
		return usage("--%s doesn't fit the extension of %s", cmd.format, cmd.output)
	case err == nil && !info.Mode().IsRegular():
		return usage("--output: %s exists and is not a regular file", cmd.output)
	}
	cmd.format = format
	for _, input := range inputs {
		if err := cmd.protectInput(input, nil); err != nil {
			return err
		}
	}
	return nil
}

// checkOrigin returns an error if the file of a prediction is a reason not to write the output file.
func (cmd *predictCommand) checkOrigin(p *infer.Prediction, inputs []string) error {
	if cmd.output == "" {
		return nil
	}
	if p.File != cmd.file {
		cmd.file = p.File
		if err := cmd.protectInput(p.File, inputs); err != nil {
			return err
		}
	}
	if p.Err != nil && errors.Is(p.Err, infer.ErrUnreadable) {
		return exit(codeData, errors.New(commandTerms.Replace(p.Err.Error())))
	}
	return nil
}

// protectInput returns an error if the output would replace a file that is read, or become a part of its table.
func (cmd *predictCommand) protectInput(file string, inputs []string) error {
	output, _ := os.Stat(cmd.output) // SameFile is false for a file that does not exist
	info, _ := os.Stat(file)
	if stdin, ok := cmd.stdin.(*os.File); ok && file == "-" {
		info, _ = stdin.Stat()
	}
	if os.SameFile(info, output) {
		return usage("--output: %s is an input, and would be overwritten (specify another file)", cmd.output)
	}
	for _, input := range inputs {
		if source.HasRecords(file) && covers(input, cmd.output) {
			return usage("--output: %s would become a part of the table %s (specify a file outside it)", cmd.output, input)
		}
	}
	return nil
}

// contentFunc is an io.WriterTo that doesn't count its bytes.
type contentFunc func(io.Writer) error

func (f contentFunc) WriteTo(w io.Writer) (int64, error) { return 0, f(w) }

// writeOutput writes all predictions to the output file, or leaves it as it is.
func (cmd *predictCommand) writeOutput(ctx context.Context, model *infer.Model, inputs []string) error {
	var progress rowProgress
	cmd.Progress, cmd.IgnorePauses = progress.set, true
	stop := progress.showOn(cmd.progress)
	content := contentFunc(func(w io.Writer) error { return cmd.writeAll(ctx, model, inputs, cmd.writerTo(w)) })
	err := files.WriteAs(cmd.output, content, files.PermOfCopy(cmd.output, inputs...))
	stop()
	if err != nil && ctx.Err() != nil {
		err = errInterrupted
	}
	if err != nil {
		return fmt.Errorf("%s was not written: %w", cmd.output, err)
	}
	cmd.stdout.printf("wrote %s to %s\n", ui.Plural(int(progress.done.Load()), "row"), cmd.output)
	return nil
}

func (cmd *predictCommand) writerTo(w io.Writer) predictionWriter {
	switch cmd.format {
	case "parquet":
		cmd.Parquet = w
		return noWriter{}
	case "json":
		return newJSONWriter(w, cmd.Keep, cmd.allRows)
	case "csv":
		return &csvWriter{out: w, keep: cmd.Keep}
	}
	return newTableWriter(w, cmd.Keep)
}

// noWriter is the predictionWriter of a format that package infer writes.
type noWriter struct{}

func (noWriter) write(*infer.Prediction) error { return nil }
func (noWriter) flush(bool) error              { return nil }

// rowProgress counts the rows that have been written. total is 0 if it is unknown.
type rowProgress struct{ done, total atomic.Int64 }

func (p *rowProgress) set(done, total int) {
	p.done.Store(int64(done))
	p.total.Store(int64(total))
}

func (p *rowProgress) String() string {
	if total := p.total.Load(); total > 0 {
		return fmt.Sprintf("predicted %d of %d rows", p.done.Load(), total)
	}
	return "predicted " + ui.Plural(int(p.done.Load()), "row")
}

// showOn shows the progress of a wait that is not brief, until stop is called.
func (p *rowProgress) showOn(m *progressMeter) (stop func()) {
	began, silence := time.Now(), briefSilence
	stopShowing := repeatedly(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.showElapsed(p.String(), began, silence) {
			silence = longSilence
		}
	})
	return func() {
		stopShowing()
		m.end()
	}
}
