package draft

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// A draft has to be a valid job whose network fits the samples, whatever the data is.
func TestDraftsFitTheirData(t *testing.T) {
	folder := func(size int, color string) *dataset.ImageFolder {
		s, _ := dataset.NewSpec("image_folder")
		f := s.(*dataset.ImageFolder)
		f.Path, f.Size, f.Color = "my: photos", []int{size, size}, color
		return f
	}
	table := &dataset.CSV{Target: "price (€)", Ignore: []string{"yes", "a b", "3"}, Missing: "median"}
	table.Path, table.TestSplit, table.OnBroken, table.Header, table.Delimiter = `C:\data\houses.csv`, 0.2, "skip", true, "semicolon"
	reviews, _ := dataset.NewSpec("text_csv")
	reviews.(*dataset.TextCSV).Path = "reviews.csv"
	reviews.(*dataset.TextCSV).NumWords, reviews.(*dataset.TextCSV).MaxLen = 500, 50
	prose := &dataset.Corpus{Path: "my: books", SequenceLength: 64}
	named := *table
	named.Pictures, named.Size, named.Color = []string{"a photo"}, []int{128, 128}, "gray"
	joined := func(side int) dataset.Info {
		return dataset.Info{Input: []int{side*side + 5}, Inputs: []dataset.Part{{Name: "a_photo", Shape: []int{side, side, 1}}, {Name: "table", Shape: []int{5}}}, Target: 1}
	}
	for name, d := range map[string]recipe.Data{
		"photos in a table": {Spec: &named, Info: joined(128), Samples: 300},
		"images in a table": {Spec: &named, Info: joined(12), Samples: 300},
		"two classes":       {Spec: table, Info: dataset.Info{Input: []int{7}, Target: 1, Classes: 2}, Samples: 100},
		"three classes":     {Spec: table, Info: dataset.Info{Input: []int{7}, Target: 1, Classes: 3}, Samples: 1e6},
		"regression":        {Spec: table, Info: dataset.Info{Input: []int{7}, Target: 1}, Samples: 1},
		"small images":      {Spec: folder(9, "gray"), Info: dataset.Info{Input: []int{9, 9}, Target: 1, Classes: 10}, Samples: 6e4},
		"tiny images":       {Spec: folder(8, "rgb"), Info: dataset.Info{Input: []int{8, 8, 3}, Target: 1, Classes: 10}, Samples: 10},
		"photos":            {Spec: folder(128, "rgb"), Info: dataset.Info{Input: []int{128, 128, 3}, Target: 1, Classes: 2}, Samples: 300, Held: 30},
		"texts":             {Spec: reviews, Info: dataset.Info{Input: []int{50}, Target: 1, Classes: 2}, Samples: 900},
		"arrays":            {Spec: &dataset.NPZ{Path: "a.npz", X: "x", Y: "y", XTest: "x 2", YTest: "y 2", Classes: 3, Scale: 255}, Info: dataset.Info{Input: []int{28, 28}, Target: 1, Classes: 3}, Samples: 900},
		"narrow arrays":     {Spec: &dataset.NPZ{Path: "a.npz", X: "x", Y: "y", Scale: 1}, Info: dataset.Info{Input: []int{100, 3}, Target: 1}, Samples: 900},
		"prose":             {Spec: prose, Info: dataset.Info{Input: []int{64}, Target: 64, Classes: 90, Sequence: true}, Samples: 900},
		"a few lines":       {Spec: prose, Info: dataset.Info{Input: []int{64}, Target: 64, Classes: 20, Sequence: true}, Samples: 1},
		"no class at all":   {Spec: table, Info: dataset.Info{Input: []int{1}, Target: 2}, Samples: 50},
	} {
		written := fromScratch(subject{Data: d, Name: "a-run", File: "job.yaml", Notes: []string{"A note"}, Columns: []string{"a\nb: numbers"}}).String()
		j, err := job.Parse("job.yaml", []byte(written))
		if err != nil {
			t.Errorf("%s: %v\n%s", name, err, written)
			continue
		}
		spec, err := j.Network()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range d.Info.Inputs {
			spec.Inputs = append(spec.Inputs, nn.Input{Name: p.Name, Shape: p.Shape})
		}
		if _, err := nn.Build(spec, d.Info.Input, nn.Target{Len: d.Info.Target, Classes: d.Info.Classes, Sequence: d.Info.Sequence}); err != nil {
			t.Errorf("%s: %v\n%s", name, err, written)
		}
		if c, ok := j.Data.(*dataset.CSV); ok && (c.Path != table.Path || c.Target != table.Target || len(c.Ignore) != 3 || c.Ignore[2] != "3" || c.OnBroken != "skip" || c.Delimiter != "semicolon") {
			t.Errorf("%s: the data section is %+v", name, c)
		}
	}
}

// A few epochs of a few steps say little of whether a network still learns.
func TestFewSamplesGetMoreEpochs(t *testing.T) {
	for k, least := range map[kind]int{photos: 400, texts: 300} {
		for _, samples := range []int{100, 300, 1600, 20_000} {
			batch := batchFor(samples)
			training := recipe.Data{Samples: samples}.Split(validationFor(samples)).Train
			epochs, patience := lengthFor(training, batch, k)
			steps := int(math.Ceil(float64(training) / float64(batch)))
			if patience*steps < least || epochs < 2*patience || epochs*steps < 1500 {
				t.Errorf("%d samples of kind %d: %d epochs of %d steps, patience %d", samples, k, epochs, steps, patience)
			}
		}
	}
}
