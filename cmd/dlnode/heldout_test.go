package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

var editSeeds = flag.Int("edit-seeds", 1, "number of sequences of edits for each kind of data")

// A project is data that is edited while runs are trained on it. A record is a number, which its inputs spell, with a random label.
type project struct {
	*session
	*rand.Rand
	kind, dir string
	records   []int // in file order
	labels    []int // by record
	run       string
	trained   map[string][]int // the records that the model of each run has seen
}

const classifierEnd = "dense: {units: 2, activation: softmax}]\n"

// projectJobs has the data and the model for each kind of data. $ is the directory.
var projectJobs = map[string]string{
	"table":  "data: {csv: {path: $/data.csv, target: label, test_split: 0.2}}\nmodel: [" + classifierEnd,
	"texts":  "data: {text_csv: {path: $/data.csv, maxlen: 8, test_split: 0.2}}\nmodel: [embedding: {input_dim: 9, output_dim: 2}, flatten, " + classifierEnd,
	"images": "data: {image_folder: {path: $/data, size: [4, 4], test_split: 0.2}}\nmodel: [flatten, " + classifierEnd,
	"chats":  "data: {chats: {path: $/data.csv, prompt: [text], completion: label, sequence_length: 64, test_split: 0.2}}\npretrained: $/llama\n",
}

// save writes the data. Row numbers, comments, the system prompt and the spelling of numbers change, but make no new records.
func (p *project) save() {
	check(p.t, os.RemoveAll(filepath.Join(p.dir, "data")))
	table, digits := "id,x,z,text,system,label\n", p.IntN(3)
	for line, r := range p.records {
		label := []string{"bad", "good"}[p.labels[r]]
		text := strings.NewReplacer("0", "the ", "1", "soup ").Replace(fmt.Sprintf("%08b", r))
		switch p.kind {
		case "table":
			text = fmt.Sprint("this is a comment that somebody has typed, number ", p.Int())
		case "images":
			check(p.t, os.MkdirAll(filepath.Join(p.dir, "data", label), 0o755))
			writeFile(p.t, filepath.Join(p.dir, "data", label), fmt.Sprintf("%03d.png", line+2), string(stripes(4, 4, r)))
		}
		table += fmt.Sprintf("%d,%.*f,%d,%q,%s,%s\n", line, digits, float64(r), r%3, text, []string{"good", "bad", "the"}[digits], label)
	}
	writeFile(p.t, p.dir, "data.csv", table)
}

func (p *project) add(n int) {
	for range n {
		p.records = slices.Insert(p.records, p.IntN(len(p.records)+1), len(p.labels))
		p.labels = append(p.labels, p.IntN(2))
	}
}

// edit deletes, adds, sorts and relabels some records.
func (p *project) edit() {
	p.records = slices.DeleteFunc(p.records, func(int) bool { return p.IntN(5) == 0 })
	p.add(5 + p.IntN(20))
	if p.IntN(2) == 0 {
		slices.SortFunc(p.records, func(a, b int) int { return p.labels[a] - p.labels[b] })
	}
	for range 10 {
		p.labels[p.IntN(len(p.labels))] = p.IntN(2)
	}
	p.save()
}

// train repeats the command of the last run, with a random validation split. If that fails, it runs one of the suggested commands.
func (p *project) train() {
	text := strings.ReplaceAll(projectJobs[p.kind], "$", filepath.ToSlash(p.dir))
	text += fmt.Sprintf("loss: sparse_categorical_crossentropy\nepochs: 1\nvalidation: {split: 0.%d}\n", 3+p.IntN(3))
	args := []string{"train", writeFile(p.t, p.dir, "job.yaml", text), "--dir", p.run, "--threads", "1", "--http", "off"}
	var said bytes.Buffer
	m := NewMain(strings.NewReader(""), &said, &said, p.env)
	m.noCurves = true
	var inherited []int
	if m.Run(p.t.Context(), args) != codeDone {
		suggested := regexp.MustCompile(`(?m)^  dlnode (.*)$`).FindAllStringSubmatch(said.String(), -1)
		if suggested == nil {
			p.t.Fatalf("train fails without a way to continue:\n%s", said.String())
		}
		args = shell.Split(suggested[(len(p.trained)+p.IntN(3)/2)%len(suggested)][1])
		p.session.run(args...)
		if i := slices.Index(args, "--fork"); i >= 0 {
			inherited = p.trained[args[i+1]]
		}
		p.run = args[slices.Index(args, "--dir")+1]
	}
	trained, _ := p.scored(p.run, "train")
	p.trained[p.run] = append(trained, inherited...)
	p.wantUnseen(p.run, "training", p.validated(p.run))
}

// scored returns the records of a split that dlnode eval scores, and the number of those that it leaves out.
func (p *project) scored(dir, split string) (records []int, leftOut int) {
	l := NewMain(nil, io.Discard, io.Discard, p.env).loader()
	model, err := l.OpenRun(dir)
	check(p.t, err)
	r, err := evaluate.Run(p.t.Context(), evaluate.Request{Model: model, Loader: l, Data: evaluate.Data{Split: split}, Scores: evaluate.AllScores, Answers: true})
	check(p.t, err)
	for answer := range r.Answers {
		records = append(records, p.recordAt(answer.Source))
	}
	return records, r.LeftOut
}

// validated returns the records on which a run validates.
func (p *project) validated(dir string) (records []int) {
	l := NewMain(nil, io.Discard, io.Discard, p.env).loader()
	model, err := l.OpenRun(dir)
	check(p.t, err)
	t, err := l.ExactTask(p.t.Context(), model, "", "")
	check(p.t, err)
	defer dataset.Close(t.Train, t.Test)
	origins, err := dataset.Origins(p.t.Context(), t.Job.Data.(dataset.Spec), dataset.Env{CacheDir: p.dir})
	check(p.t, err)
	for i := range t.Validation.Len() {
		records = append(records, p.recordAt(origins[t.Validation.ID(i)]))
	}
	return records
}

// recordAt finds a record by its line or file name, and so without its key.
func (p *project) recordAt(source string) int {
	line, err := strconv.Atoi(strings.TrimFunc(source, func(c rune) bool { return !unicode.IsDigit(c) }))
	check(p.t, err)
	return p.records[line-2]
}

func (p *project) wantUnseen(run, by string, scored []int) {
	for _, r := range scored {
		if slices.Contains(p.trained[run], r) {
			p.t.Fatalf("%s scores record %d as held out, but %s was trained on it", by, r, run)
		}
	}
}

func TestNoTrainedRecordIsScoredAsHeldOut(t *testing.T) {
	t.Parallel()
	for kind := range projectJobs {
		for seed := range uint64(*editSeeds) {
			t.Run(fmt.Sprintf("%s-seed-%d", kind, seed), func(t *testing.T) {
				longtest.Case(t, kind != "table")
				t.Parallel()
				p := &project{session: newSession(t), Rand: rand.New(rand.NewPCG(seed, 0)), kind: kind, dir: t.TempDir(), trained: map[string][]int{}}
				p.run = filepath.Join(p.dir, "run")
				tinyChatModel(t, p.dir)
				p.add(80)
				p.save()
				leftOut := 0
				for range 4 {
					p.train()
					p.edit()
					for run := range p.trained {
						for _, split := range []string{"validation", "test"} {
							scored, n := p.scored(run, split)
							p.wantUnseen(run, "eval", scored)
							leftOut += n
						}
					}
				}
				if seed == 0 && leftOut == 0 {
					t.Error("no edit has moved a trained record into a held-out set, so the test shows nothing")
				}
			})
		}
	}
}
