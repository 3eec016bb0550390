package draft

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

func tuningJob(t *testing.T, d recipe.Data, m *family.Model) string {
	t.Helper()
	p, err := recipe.PlanFor(d, (&baseModel{Model: m}).describe())
	check(t, err)
	return fineTuning(subject{Name: "a", Data: d}, "a/b", p).String()
}

func TestTheMethodDependsOnTheModelAndOnTheSamplesPerClass(t *testing.T) {
	t.Parallel()
	model := func(head family.Head, length int, labels ...string) *family.Model {
		return &family.Model{Origin: family.Origin{Head: head, Outputs: len(labels), Labels: labels}, Length: length}
	}
	sentences, encoder := model(family.Embedding, 512), model(family.Classifier, 512)
	for _, c := range []struct {
		model            *family.Model
		samples, classes int
		want, not        string
	}{
		{sentences, 16, 2, "head_l2: 0.062 |trainable_from: classifier|{global: 16,|steps_per_epoch: 50", "\nvalidation|\nlora:"},
		{sentences, 33, 2, "{global: 17, microbatch: 5}", "\nvalidation"},
		{sentences, 2000, 77, "head_l2: 0.0005 |trainable_from", "\nvalidation|steps_per_epoch"},
		{sentences, 50_000, 1000, "head_l2: 2.2e-05 |\nvalidation: {split: 0.1}", "early_stopping"},
		{sentences, 2000, 6, "head: embedding|\nlora:|\nvalidation: {split: 0.1}|shared_base: true", "head_l2|early_stopping|int8"},
		{encoder, 2000, 6, "initial: 0.00005|early_stopping|\nprecision: int8", "head: embedding|\nlora:|shared_base"},
		{encoder, 40, 2, "initial: 0.00005", "early_stopping"},
		{model(family.Classifier, 0, "x", "y"), 2000, 2, "head_l2|trainable_from", "head: embedding"},
		{model(family.Classifier, 0, "B", "A", "C"), 2000, 2, "initial: 0.001,|trainable_from", "head_l2"}, // the penalty would erase the trained head
	} {
		spec := &dataset.TextFolder{Folder: dataset.Folder{Path: "texts", OnBroken: "fail"}}
		spec.MaxLen = 64
		d := recipe.Data{Spec: spec, Samples: c.samples, Info: dataset.Info{Target: 1, Classes: c.classes, ClassNames: []string{"a", "b"}}}
		written := tuningJob(t, d, c.model)
		if _, err := job.Parse("job.yaml", []byte(written)); err != nil {
			t.Errorf("%v\n%s", err, written)
		}
		for parts, want := range map[string]bool{c.want: true, c.not: false} {
			for part := range strings.SplitSeq(parts, "|") {
				if strings.Contains(written, part) != want {
					t.Errorf("has %q: %v, want %v\n%s", part, !want, want, written)
				}
			}
		}
	}
}

func TestAnEncoderForSeveralMachinesTrainsAdapters(t *testing.T) {
	t.Parallel()
	spec := &dataset.TextFolder{Folder: dataset.Folder{Path: "texts", OnBroken: "fail"}}
	spec.MaxLen = 64
	d := recipe.Data{Spec: spec, Samples: 1200, Info: dataset.Info{Target: 1, Classes: 2}}
	const adapters, whole = "{global: 64, microbatch: 8}", "{global: 16, microbatch: 8}"
	for name, c := range map[string]struct {
		base  baseModel
		batch string
		notes int
	}{
		"one machine":             {baseModel{}, whole, 0},
		"several machines":        {baseModel{machines: true}, adapters, 1},
		"the user asks for them":  {baseModel{optimizer: recipe.WhitenedMuon}, adapters, 0},
		"the user asks for AdamW": {baseModel{machines: true, optimizer: recipe.AdamW}, whole, 0},
		"a flag is for AdamW":     {baseModel{machines: true, needsAdamW: "a flag"}, whole, 1},
		"one epoch keeps steps":   {baseModel{machines: true, epochs: 1}, "{global: 32, microbatch: 4}", 1},
		"the user's batch":        {baseModel{optimizer: recipe.WhitenedMuon, batch: 32}, "{global: 32, microbatch: 4}", 0},
	} {
		c.base.Model = &family.Model{Origin: family.Origin{Head: family.Classifier}, Length: 512}
		p, err := recipe.PlanFor(d, c.base.describe())
		check(t, err)
		written := fineTuning(subject{Name: "a", Data: d}, "a/b", p).String()
		j, err := job.Parse("job.yaml", []byte(written))
		check(t, err)
		hasAdapters := j.Lora != nil && j.Sync != nil && j.Optimizer.Kind() == recipe.WhitenedMuon
		if !strings.Contains(written, c.batch) || hasAdapters != (c.batch != whole) || len(p.Notes) != c.notes {
			t.Errorf("%s: got the notes %q, and\n%s", name, p.Notes, written)
		}
	}
}

func TestRetrievalTrainsAdaptersOnlyIfMachinesCanShareAStep(t *testing.T) {
	t.Parallel()
	model := &family.Model{Origin: family.Origin{Head: family.Embedding}, Length: 512}
	for pairs, want := range map[int]bool{200: false, 2000: true} {
		d := recipe.Data{Spec: &dataset.Pairs{}, Samples: pairs}
		d.Info.Preprocess = &dataset.Preprocess{Prompts: &dataset.Prompts{}}
		p, err := recipe.PlanFor(d, (&baseModel{Model: model, machines: true}).describe())
		check(t, err)
		if p.Method.Frozen != want {
			t.Errorf("%d pairs: got %+v", pairs, p.Method)
		}
	}
}

func TestTheSplitsOfASmallDatasetAreReported(t *testing.T) {
	t.Parallel()
	table := &dataset.CSV{Table: dataset.Table{TestSplit: 0.2}}
	if notes := splitNotes(subject{Data: recipe.Data{Spec: table, Samples: 120}}); len(notes) != 1 || !strings.HasPrefix(notes[0], "36% of the samples") {
		t.Errorf("got the notes %q", notes)
	}
}

func TestFewChatsGetMoreEpochsAndSmallSplits(t *testing.T) {
	t.Parallel()
	const stops = "early_stopping: {monitor: val_loss, patience: 2, restore_best: true}\n"
	model := &family.Model{Origin: family.Origin{Head: family.Language}}
	for samples, want := range map[int]string{
		10:    "2 nodes\nepochs: 10\n# validation: {split: 0.2} # measures the model, which then learns from fewer samples\n",
		60:    "2 nodes\nepochs: 8\nvalidation: {split: 0.1}\n",
		1000:  "4 nodes\nepochs: 2\nvalidation: {split: 0.1}\n" + stops,
		50000: "32 nodes\n" + quantizedSync + "\nepochs: 2\nvalidation: {split: 0.004}\n" + stops,
	} {
		if text := tuningJob(t, recipe.Data{Spec: &dataset.Chats{Path: "a"}, Samples: samples}, model); !strings.HasSuffix(text, want) {
			t.Errorf("got\n%s\nwant it to end with\n%s", text, want)
		}
	}
}
