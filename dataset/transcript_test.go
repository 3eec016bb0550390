package dataset

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/testutil/transcript"
)

// The cases of this package are in testdata/*.txt. This file has the commands that read data, and files_test.go those that write
// files. Arguments are the fields of a spec as in a job, such as target=y, keep_order or numeric=a,b, and those of settings.

func TestTranscripts(t *testing.T) {
	t.Parallel()
	transcript.Run(t, "testdata/*.txt", func(t *testing.T) func(transcript.Command) string {
		s := &script{T: t, dir: t.TempDir(), cache: t.TempDir()}
		return func(c transcript.Command) string {
			s.out.Reset()
			if err := s.execute(c); err != nil {
				s.printf("error: %v", err)
			}
			return strings.NewReplacer(s.dir+"/", "", s.dir, ".").Replace(s.out.String())
		}
	})
}

// script is the state of one case.
type script struct {
	*testing.T
	dir, cache string
	out        strings.Builder

	kind   string // and fields: set by the command spec
	fields []string

	spec        Spec // and env, train and test: of the last command open that succeeded
	env         Env
	train, test Dataset
	shown       string // fingerprints of the samples that were listed last
}

// settings are the arguments that are not fields of a spec.
type settings struct {
	File     *string           `yaml:"file"` // is written to the spec's path first, like the input of the command
	Numerics int               `yaml:"numerics"`
	Loss     string            `yaml:"loss"`
	Losses   map[string]string `yaml:"losses"`
	Part     string            `yaml:"part"`     // to evaluate
	NewHead  bool              `yaml:"new_head"` // fork without the labels of the model
	Model    *picture.Steps    `yaml:"model"`    // as for WithImageSteps
}

func (s *script) printf(format string, args ...any) { fmt.Fprintf(&s.out, format+"\n", args...) }

func (s *script) execute(c transcript.Command) error {
	switch c.Name {
	case "spec": // KIND FIELD…: sets the defaults of the following commands
		s.kind, s.fields = c.Args[0], c.Args[1:]
	case "set": // FIELD…: adds to the defaults
		s.fields = slices.Concat(s.fields, c.Args)
	case "open", "fork", "eval": // FIELD…: reads data for a new model, for a fork of the last one, or to evaluate that
		return s.open(c)
	case "eval-at": // PATH SPLIT
		other, err := OtherAt(s.at(c.Args[0]), c.Args[1], s.spec, s.train.Info())
		if err == nil {
			_, _, err = s.show(other, s.env)
		}
		return err
	case "guess": // PATH [TARGET]
		return s.guess(c.Args[0], Hints{Target: strings.Join(c.Args[1:], "")})
	case "guess-dates": // PATH ORDER
		return s.guess(c.Args[0], Hints{DateOrder: c.Args[1]})
	case "pack": // packs the last data, and reads them from the pack and from a peer
		s.pack()
	case "splits": // lists the first targets by split, with a fifth of the training set for validation
		s.printf("%s", s.splits(s.train, s.test))
	case "skipped": // summarizes what was left out of the last data
		s.printf("%q", SkippedText(s.train))
	case "cells": // reconstructs the rows of the last table
		for _, one := range readAll(s, s.train) {
			s.printf("%v", s.train.Info().Preprocess.Table.Cells(one.X))
		}
	case "predict": // FILE [DECIMAL [FIELDS]]: encodes a file, or the rows of a table and then one more, for the last model
		return s.predict(c.Args)
	case "row", "row-imputing": // COLUMN=VALUE…
		return s.row(c.Args, c.Name != "row")
	case "text": // TEXT
		m := stored(s, s.train)
		x := make([]float32, m.InputLen())
		m.Text(c.Args[0], x)
		s.printf("%v reads as %q, known: %v", x, m.Words(x), m.Known(x))
	case "restore": // prints what the output 1 stands for
		y := []float32{1}
		stored(s, s.train).Restore(y)
		s.printf("%v", y)
	case "read-rows": // TEXT header|none: by the rules of numerics version 2
		rows, err := readRows(strings.NewReader(c.Args[0]), false, c.Args[1] == "header")
		if err != nil {
			return err
		}
		s.printf("%q", rows.Header)
		return s.eachRow(rows, func(fields []string) { s.printf("%q", fields) })
	case "is-table": // FILE…: for a model of texts, in the newest numerics version and in version 2
		for _, name := range c.Args {
			s.printf("%s: %v %v", name, newTextCSV().IsIn(s.Context(), s.at(name), numerics.Newest), newTextCSV().IsIn(s.Context(), s.at(name), numerics.V2))
		}
	case "decode-text": // CONTENT ENCODING
		text, err := source.DecodeText([]byte(c.Args[0]), c.Args[1])
		if err == nil {
			s.printf("%q", text)
		}
		return err
	case "decode-preprocessing":
		_, err := DecodePreprocessing([]byte(c.Input))
		return err
	case "layout": // NAMES [CLASS…]
		return s.layout(c.Args[0], c.Args[1:])
	default:
		s.makeFiles(c)
	}
	return nil
}

// fieldsOf yields the fields of a struct by their names in a job.
func fieldsOf(pointer any) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		v := reflect.ValueOf(pointer).Elem()
		for _, f := range reflect.VisibleFields(v.Type()) {
			if name, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); name != "" && !yield(name, v.FieldByIndex(f.Index)) {
				return
			}
		}
	}
}

// parse returns the spec and the settings of a command. A value is a string, a list of strings with commas, or JSON.
func (s *script) parse(args []string) (spec Spec, o settings) {
	spec, _ = NewSpec(s.kind)
	fields := maps.Collect(fieldsOf(spec))
	maps.Insert(fields, fieldsOf(&o))
	for _, arg := range slices.Concat(s.fields, args) {
		name, value, _ := strings.Cut(arg, "=")
		if !fields[name].IsValid() {
			s.Fatalf("%s has no field %s", s.kind, name)
		}
		switch to := fields[name].Addr().Interface().(type) {
		case *string:
			*to = value
		case **string:
			*to = &value
		case *[]string:
			*to = strings.Split(value, ",")
		case **[]string:
			*to = new(strings.Split(value, ","))
		default:
			must(s, json.Unmarshal([]byte(strings.ReplaceAll(cmp.Or(value, "true"), "'", `"`)), to))
		}
	}
	return spec, o
}

func (s *script) open(c transcript.Command) (err error) {
	spec, o := s.parse(c.Args)
	if o.File != nil || c.Input != "" {
		s.write(pathOf(spec), []byte(*cmp.Or(o.File, &c.Input)))
	}
	env := Env{Dir: s.dir, CacheDir: s.cache, Numerics: o.Numerics, Target: o.Loss, Targets: o.Losses}
	switch {
	case c.Name == "eval":
		spec = &Other{Spec: spec, Part: cmp.Or(o.Part, "test"), Like: s.train.Info()}
	case c.Name == "fork" && o.NewHead:
		env.Fitted = stored(s, s.train).WithoutLabels()
	case c.Name == "fork":
		env.Fitted = stored(s, s.train)
	case o.Model != nil:
		if spec, err = WithImageSteps(spec, *o.Model); err != nil {
			return err
		}
	}
	train, test, err := s.show(spec, env)
	if err == nil && c.Name == "open" {
		s.spec, s.env, s.train, s.test = spec, env, train, test
	} else if err == nil && c.Name == "fork" && stored(s, s.train).Differences("given", "stored", stored(s, train)) == nil {
		s.printf("the same preprocessing")
	}
	return err
}

func pathOf(spec Spec) string {
	if path := maps.Collect(fieldsOf(spec))["path"]; path.IsValid() {
		return path.String()
	}
	return ""
}

// show opens a spec and prints its samples and notes. After an error, the cache must be as it was.
func (s *script) show(spec Spec, env Env) (train, test Dataset, err error) {
	cached := func() []string {
		names, err := filepath.Glob(filepath.Join(s.cache, "decoded", "*"))
		must(s, err)
		return names
	}
	before := cached()
	if train, test, err = Open(s.Context(), spec, env); err != nil {
		if after := cached(); !slices.Equal(before, after) {
			s.Errorf("%q is left in the cache", after)
		}
		return nil, nil, err
	}
	s.Cleanup(func() { must(s, Close(train, test)) })
	s.describe(train.Info())
	s.list(spec, env, train, test)
	for _, n := range Notes(train) {
		s.printf("%s: %s", map[bool]string{false: "note", true: "warning"}[n.Warning], n.Text)
	}
	for _, line := range head(slices.Concat(Unused(train), Skipped(train)), 6) {
		s.printf("skipped: %s", line)
	}
	return train, test, nil
}

// head shortens a list to its first n elements and its last.
func head(all []string, n int) []string {
	if len(all) <= n+1 {
		return all
	}
	return append(all[:n:n], fmt.Sprintf("(%d more)", len(all)-n-1), all[len(all)-1])
}

// describe prints the meaning of x and y.
func (s *script) describe(info Info) {
	x, p := fmt.Sprint(info.Input), cmp.Or(info.Preprocess, &Preprocess{})
	if info.Inputs != nil {
		x += fmt.Sprint(" of ", info.Inputs)
	}
	for _, c := range cmp.Or(p.Table, &Columns{}).Columns {
		x += " " + c.Name
		if c.Names != nil {
			x += "=" + strings.Join(head(c.Names, 4), "|")
		} else if c.Center != 0 || c.Scale != 1 {
			x += fmt.Sprintf("(center %.6g, scale %.6g)", c.Center, c.Scale)
		}
	}
	if tok := p.Tokenizer(); tok != nil && tok.Words != nil {
		x += fmt.Sprintf(" words %q", head(tok.Words, 10))
	}
	if p.Image != nil {
		x += fmt.Sprint(" by the image rules ", p.Image.Numerics)
	}
	y := strings.Join(p.TargetNames(), " ")
	switch {
	case info.Labels != nil:
		y = fmt.Sprint(info.Labels)
	case info.Sequence:
		y = fmt.Sprintf("one of %d classes per step", info.Classes)
	case info.Classes > 0:
		y = fmt.Sprintf("%d classes %s", info.Classes, strings.Join(head(info.ClassNames, 4), "|"))
	}
	s.printf("x: %s; y: %s", x, cmp.Or(y, "numbers"))
}

// list prints the fingerprints of the splits, and their samples if they are few and new. Inference must turn the file of a sample
// into the same bits.
func (s *script) list(spec Spec, env Env, train, test Dataset) {
	prints := fmt.Sprintf("%d samples %.8x", train.Len(), train.Fingerprint())
	if held := HeldOut(train); held > 0 {
		prints += fmt.Sprintf(", the last %d for validation", held)
	}
	if test != nil {
		prints += fmt.Sprintf("; %d test samples %.8x", test.Len(), test.Fingerprint())
	}
	if prints == s.shown {
		s.printf("the same samples")
		return
	}
	s.shown = prints
	s.printf("%s", prints)
	origins, err := Origins(s.Context(), spec, env)
	must(s, err)
	m := stored(s, train)
	for _, d := range []Dataset{train, test} {
		if d == nil || d.Len() > 12 {
			continue
		}
		for i, one := range readAll(s, d) {
			line := fmt.Sprint(one.X)
			if w := cmp.Or(train.Info().Preprocess, &Preprocess{}).Windows; w != nil && !train.Info().Padded {
				line = strconv.Quote(w.Text(one.X))
			} else if len(one.X) > 20 {
				line = fmt.Sprint(one.X[:3], "…")
			}
			line = fmt.Sprint(line, " → ", one.Y)
			if Weights(d) != nil {
				line += fmt.Sprint(" × ", Weights(d).Weight(i))
			}
			s.printf("%s", strings.Join(strings.Fields(fmt.Sprint(one.ID, " ", origins[one.ID])), " ")+" "+line)
			if file, err := os.ReadFile(s.at(pathOf(spec) + "/" + origins[one.ID])); err == nil && origins != nil && pathOf(spec) != "" {
				if x, err := encodeFile(m, file); err != nil || !slices.Equal(x, one.X) {
					s.Errorf("%s is %v in inference (%v), but %v in training", origins[one.ID], x, err, one.X)
				}
			}
		}
	}
}

func encodeFile(m *Preprocessing, file []byte) ([]float32, error) {
	x := make([]float32, m.InputLen())
	if m.TakesImages() {
		return x, m.Image(file, x)
	}
	return x, m.TextFile(file, x)
}

// guess prints the fields of the guessed spec that differ from the defaults, and whether it can be opened.
func (s *script) guess(path string, known Hints) error {
	env := Env{Dir: s.dir, CacheDir: s.cache}
	g, err := GuessSpec(s.Context(), path, known, env)
	if err != nil {
		return err
	}
	train, test, err := g.Open(s.Context(), env)
	unset, _ := NewSpec(g.Spec.Kind())
	defaults, line := maps.Collect(fieldsOf(unset)), g.Spec.Kind()
	for name, v := range fieldsOf(g.Spec) {
		if !reflect.DeepEqual(v.Interface(), defaults[name].Interface()) && v.Kind() != reflect.Pointer {
			line += fmt.Sprintf(" %s=%v", name, v)
		}
	}
	s.printf("%s", strings.Join(slices.Concat([]string{line, strings.Join(g.Columns, "; ")}[:min(2, 1+len(g.Columns))], g.Notes), "\n"))
	return errors.Join(err, Close(train, test))
}

func (s *script) pack() {
	dir := filepath.Join(s.TempDir(), "packed")
	must(s, Pack(s.Context(), s.spec, s.env, dir))
	n, err := Verify(s.Context(), dir, Env{})
	must(s, err)
	s.printf("%d samples verified", n)
	shared, err := NewShare(s.Context(), s.spec, s.train, s.test)
	must(s, err)
	for name, env := range map[string]Env{"packed data": {Packed: dir}, "a peer": {Peers: shared, KeepDir: s.TempDir(), KeepBytes: 1 << 26}} {
		train, test := opened(s, s.spec, env) // without Dir, so that the files cannot be found
		sameSamples(s.T, name, s.train, train)
		if !bytes.Equal(stored(s, train).Encode(), stored(s, s.train).Encode()) || HeldOut(&relabeled{view: view{base: train}}) != HeldOut(s.train) || s.splits(train, test) != s.splits(s.train, s.test) {
			s.Errorf("%s: the preprocessing or the splits differ", name)
		}
	}
}

func (s *script) splits(train, test Dataset) string {
	targets := func(d Dataset) []float32 { return mapped(readAll(s, d), func(one sample) float32 { return one.Y[0] }) }
	all, cut := targets(train), SplitPoint(train, train.Len()*4/5)
	if test == nil {
		return fmt.Sprint(all[:cut], all[cut:])
	}
	return fmt.Sprint(all[:cut], all[cut:], targets(test))
}

func (s *script) predict(args []string) error {
	m, file := stored(s, s.train), s.read(args[0])
	if len(args) == 1 {
		x, err := encodeFile(m, file)
		s.printf("%v", x)
		return err
	}
	rows, err := (&Table{Delimiter: "auto", Header: true}).Rows(s.Context(), bytes.NewReader(file), numerics.Newest)
	must(s, err)
	rows.FindPictures(m, s.at("nowhere"), s.dir)
	encode, err := rows.RowEncoder(s.Context(), m, args[1], "say which")
	if err != nil {
		return errors.Join(err, rows.Close())
	}
	show := func(fields []string) { s.encode(m, encode, fields) }
	err = s.eachRow(rows, show)
	if len(args) > 2 {
		show(args[2:])
	}
	return err
}

func (s *script) eachRow(rows *Rows, use func(fields []string)) error {
	for {
		switch fields, line, err := rows.Next(); {
		case err == nil:
			fmt.Fprintf(&s.out, "line %d: ", line)
			use(fields)
		case errors.As(err, new(*brokenRow)):
			s.printf("%v", err)
		case err == io.EOF:
			return rows.Close()
		default:
			return err
		}
	}
}

// encode prints and returns the input for a row, or nil if the row is invalid.
func (s *script) encode(m *Preprocessing, encode RowEncoder, fields []string) []float32 {
	x, warnings := make([]float32, m.InputLen()), ""
	if err := encode(fields, x, func(w column.Warning) { warnings += "\nwarning: " + w.String() }); err != nil {
		s.printf("invalid (missing: %v): %v", errors.Is(err, column.ErrMissing), err)
		return nil
	}
	s.printf("%v%s", x, warnings)
	return x
}

func (s *script) row(args []string, impute bool) (err error) {
	m := stored(s, s.train)
	if impute {
		if m, err = m.Imputing(); err != nil {
			return err
		}
	}
	var header, fields []string
	for _, arg := range args {
		name, value, _ := strings.Cut(strings.ReplaceAll(arg, "DIR", s.dir), "=")
		header, fields = append(header, name), append(fields, value)
	}
	encode, err := m.RowEncoder(header, "")
	if err != nil {
		return err
	}
	x, again := s.encode(m, encode, fields), make([]float32, m.InputLen())
	if err := m.Row(func(name string) string { return fields[slices.Index(header, name)] }, again); x != nil && (err != nil || !slices.Equal(x, again)) {
		s.Errorf("Preprocessing.Row gives %v, %v", again, err)
	}
	return nil
}

// layout prints the split and the class of each of some files, which need not exist. A name that ends in a slash is an empty directory.
func (s *script) layout(names string, classes []string) error {
	files := &archive.Files{Path: "photos"}
	for name := range strings.FieldsSeq(names) {
		if dir, empty := strings.CutSuffix(name, "/"); empty {
			files.Dirs = append(files.Dirs, dir)
		} else {
			files.Members = append(files.Members, archive.Member{Name: name})
		}
	}
	t, err := folder.Scan(s.Context(), files, folder.Kind{Noun: "images", Extensions: []string{""}}, folder.Options{Classes: append([]string(nil), classes...)})
	if err != nil {
		return err
	}
	splits := map[string][]string{}
	for i, l := range slices.Concat(t.Train, t.Test) {
		split := "train"
		if i >= len(t.Train) {
			split = "test"
		} else if t.ValidationFrom > 0 && l.ID >= t.ValidationFrom {
			split = "validation"
		}
		splits[split] = append(splits[split], filepath.Base(l.Name)+"="+t.Classes[l.Class])
	}
	s.printf("train %v, validation %v, test %v", splits["train"], splits["validation"], splits["test"])
	for _, n := range t.Notes {
		s.printf("%s", n.Text)
	}
	for _, u := range t.Unused {
		s.printf("unused %v", u)
	}
	return nil
}
