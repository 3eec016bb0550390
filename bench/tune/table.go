package main

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// row is a trained configuration. dlnode computes the same row on every machine.
type row struct {
	Values tune.Values        `json:"values"`
	Curves map[string][]short `json:"curves"` // validation scores after each epoch, by name; none if the training failed
}

// short is a number that is written with four digits.
type short float64

func (s short) MarshalJSON() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(s), 'g', 4, 64), nil
}

// key is equal for equal values.
func (r row) key() string {
	text, err := json.Marshal(r.Values) // sorts the names
	if err != nil {
		panic(err) // numbers are finite
	}
	return string(text)
}

// makeTable trains every configuration of a search file and writes the table. Until it is complete, the rows are in a file
// with the extension .part, from which an interrupted command resumes.
func makeTable(ctx context.Context, file, table string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	s, err := tune.Parse(file, text)
	if err != nil {
		return err
	}
	part := table + ".part"
	done, err := rowsOf(part)
	if err != nil {
		return err
	}
	if err := trainRest(ctx, s, part, done); err != nil {
		return err
	}
	if done, err = rowsOf(part); err != nil {
		return err
	}
	rows := make([]row, 0, len(done))
	for _, r := range done {
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.key(), b.key()) })
	var out bytes.Buffer
	zip := gzip.NewWriter(&out)
	lines := json.NewEncoder(zip)
	err = lines.Encode(map[string]any{"params": s.Params})
	for _, r := range rows {
		err = errors.Join(err, lines.Encode(r))
	}
	if err = errors.Join(err, zip.Close()); err != nil {
		return err
	}
	if err := os.WriteFile(table, out.Bytes(), 0o666); err != nil {
		return err
	}
	return os.Remove(part)
}

// trainRest trains the configurations that are not done, and appends them to a file.
func trainRest(ctx context.Context, s *tune.Search, file string, done map[string]row) error {
	samples, err := open(ctx, s)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer out.Close()
	rows, written := make(chan row), make(chan error, 1)
	go func() {
		var err error
		for r := range rows { // to the end, so that no worker waits forever
			err = errors.Join(err, json.NewEncoder(out).Encode(r))
		}
		written <- err
	}()
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(runtime.GOMAXPROCS(0))
	for _, v := range configurations(s) {
		if _, ok := done[row{Values: v}.key()]; ok || ctx.Err() != nil {
			continue
		}
		workers.Go(func() error {
			r, err := samples.train(ctx, s, v)
			if err == nil {
				rows <- r
			}
			return err
		})
	}
	err = workers.Wait()
	close(rows)
	return errors.Join(err, <-written, out.Close())
}

// configurations returns every combination of values.
func configurations(s *tune.Search) (all []tune.Values) {
	s.Method, s.Lag = "grid", 1
	var earlier []tune.Result
	for t := 0; ; t++ {
		v := s.Suggest(t, earlier)
		if v == nil {
			return all
		}
		all, earlier = append(all, v), append(earlier, tune.Result{Trial: t, Values: v, State: tune.Failed})
	}
}

// rowsOf reads the rows of a file, by key. It removes a last line that was cut short.
func rowsOf(file string) (map[string]row, error) {
	rows := map[string]row{}
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return rows, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	whole := int64(0)
	for lines := bufio.NewReader(f); ; {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return rows, f.Truncate(whole)
		} else if err != nil {
			return nil, err
		}
		var r row
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		whole += int64(len(line))
		rows[r.key()] = r
	}
}

// data are the samples that all configurations share.
type data struct{ samples, test dataset.Dataset }

func open(ctx context.Context, s *tune.Search) (*data, error) {
	j, err := s.Job(s.Suggest(0, nil))
	if err != nil {
		return nil, err
	}
	samples, test, err := train.OpenData(ctx, j, dataset.Env{Dir: filepath.Dir(s.File)})
	if err != nil {
		return nil, err
	}
	return &data{samples, test}, nil
}

// train trains one configuration on one thread.
func (d *data) train(ctx context.Context, s *tune.Search, v tune.Values) (row, error) {
	r := row{Values: v}
	j, err := s.Job(v)
	if err != nil {
		return r, err
	}
	j.Batch = job.Batch{Global: j.Batch.Global, Microbatch: j.Batch.Global}
	task, err := train.NewTask(j, d.samples, d.test)
	if err != nil {
		return r, err
	}
	curves := map[string][]short{}
	broken := false
	_, err = train.Fit(ctx, task, 1, func(e train.Epoch) {
		for i, name := range task.Scalars() {
			x := float64(e.Validation[i])
			curves[name] = append(curves[name], short(x))
			broken = broken || x != x
		}
	})
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	if err == nil && !broken {
		r.Curves = curves
	}
	return r, nil
}
