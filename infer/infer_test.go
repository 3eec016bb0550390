package infer_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/column"
)

func load(name string) *infer.Model { return must(infer.Load(filepath.Join("runs", name))) }

func TestLoadAcceptsEveryLevelOfARunDirectory(t *testing.T) {
	want := load("houses").Checkpoint
	for path := want; path != "runs"; path = filepath.Dir(path) {
		if m, err := infer.Load(path); err != nil || m.Checkpoint != want {
			t.Errorf("%s: got %v, %v, want %s", path, m, err, want)
		}
	}
	if _, err := infer.Load("nowhere"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing directory: %v", err)
	}
}

func TestLoadTakesNoOlderModelForACorruptOne(t *testing.T) {
	dir, at := t.TempDir(), load("houses").Checkpoint
	store := must(checkpoint.Open(checkpoint.OS(), dir))
	snap := must(store.Load(at))
	older := must(store.Save(snap)).Path
	snap.Transition++
	write(filepath.Join(must(store.Save(snap)).Path, "model.safetensors"), "corrupt")
	if _, err := infer.Load(dir); err == nil || !strings.Contains(err.Error(), older) {
		t.Errorf("the error is %v, want one that names %s", err, older)
	}
	must(infer.Load(older))
	write(filepath.Join(older, "model.safetensors"), "corrupt")
	if _, err := infer.Load(dir); !errors.As(err, new(*checkpoint.Damage)) {
		t.Errorf("the error doesn't include its cause: %v", err)
	}
}

func TestEquivalentInputsGiveTheSameBits(t *testing.T) {
	noise := image.NewNRGBA(image.Rect(2, 3, 13, 10))
	for i := range noise.Pix {
		noise.Pix[i] = uint8(i * i % 251)
	}
	var file bytes.Buffer
	check(png.Encode(&file, noise))
	write("noise.png", file.String())
	write("review.txt", "the good film")
	write("comma.csv", "rooms;price\n1,125;0\n")
	write("point.csv", "rooms,town\n2.5,Ulm\n")
	for name, inputs := range map[string][]infer.Input{
		"colors":  {infer.File("noise.png"), infer.Image(noise), infer.ImageBytes(file.Bytes())},
		"reviews": {infer.File("review.txt"), infer.Text("the good film"), infer.Values([]float32{2, 5, 6, 8, 3})},
		"houses":  {infer.File("point.csv"), infer.Row{"rooms": float32(2.5), "town": "Ulm", "id": 7}, infer.Row{"Rooms": "2.5", "town": "Ulm"}},
		"commas":  {infer.File("comma.csv"), infer.Row{"rooms": 1.125}, infer.Row{"rooms": "1,125"}, infer.Row{"rooms": json.Number("1.125")}},
	} {
		m := load(name)
		batch := must(m.PredictBatch(t.Context(), inputs))
		for i, input := range inputs {
			if p := must(m.Predict(t.Context(), input)); !reflect.DeepEqual(p.Output, batch[0].Output) || !reflect.DeepEqual(p, batch[i]) {
				t.Errorf("%s, input %d: %v alone, %v in a batch, want %v", name, i, p, batch[i], batch[0])
			}
		}
	}
}

func TestErrorsNameTheirCause(t *testing.T) {
	for _, c := range []struct {
		model        string
		input        infer.Input
		want         string
		incompatible bool
	}{
		{"houses", infer.Text("a house"), "trained on tables", true},
		{"houses", infer.Image(filled(color.White)), "the input is an image", true},
		{"colors", infer.Row{}, "trained on images", true},
		{"counting", infer.Text("one"), "trained on a text corpus", true},
		{"colors", infer.File("counting.txt"), "of kind text", true},
		{"houses", infer.Values([]float32{1}), "shape [1]", true},
		{"houses", infer.Values([]float32{1}, 3), "has 1 values", false},
		{"houses", infer.Row{"rooms": 1}, "town", false},
		{"houses", infer.File("offers.csv"), "more than one sample", false},
		{"colors", infer.File("nowhere.png"), "nowhere.png", false},
		{"colors", infer.ImageBytes([]byte("no image")), "offset 0", false},
	} {
		_, err := load(c.model).Predict(t.Context(), c.input)
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, infer.ErrIncompatible) != c.incompatible {
			t.Errorf("%s: got %v, want %q (incompatible: %v)", c.model, err, c.want, c.incompatible)
		}
	}
	valid := infer.Row{"rooms": 1, "town": "Ulm"}
	for _, invalid := range []infer.Input{infer.Row{}, infer.Text(""), infer.Values([]float32{1})} {
		_, err := load("houses").PredictBatch(t.Context(), []infer.Input{valid, valid, invalid, valid})
		if err == nil || !strings.HasPrefix(err.Error(), "input 2: ") {
			t.Errorf("batch with %v: %v", invalid, err)
		}
	}
	if _, err := load("houses").Generate(t.Context(), "one", infer.Sampling{}); !errors.Is(err, infer.ErrIncompatible) {
		t.Errorf("Generate with a regression model: %v", err)
	}
	if _, err := infer.LoadEncoder("runs/reviews"); !errors.Is(err, infer.ErrIncompatible) {
		t.Errorf("LoadEncoder of a run: %v", err)
	}
}

func TestWarningsAreReturned(t *testing.T) {
	category := must(load("houses").Predict(t.Context(), infer.Row{"rooms": 2, "town": "Paris"})).Warnings
	words := must(load("reviews").Predict(t.Context(), infer.Text("unheard of"))).Warnings
	prompt := must(load("counting").CheckPrompt("ONE one"))
	for want, got := range map[string][]string{`"Paris"`: category, "out of vocabulary": words, `" one"`: prompt} {
		if len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want one warning with %s", got, want)
		}
	}
}

func TestWarningsHaveTheirCauses(t *testing.T) {
	for _, c := range []struct {
		model  string
		input  infer.Input
		kind   column.WarningKind
		column string
	}{
		{"houses", infer.Row{"rooms": -950, "town": "Ulm"}, column.OutOfRange, "rooms"},
		{"houses", infer.Row{"rooms": 2, "town": "Paris"}, column.UnseenCategory, "town"},
		{"reviews", infer.Text("the good good good film"), column.TruncatedText, ""},
	} {
		p := must(load(c.model).Predict(t.Context(), c.input))
		if len(p.Causes) != 1 || p.Causes[0].Kind != c.kind || p.Causes[0].Column != c.column || p.Warnings[0] != p.Causes[0].String() {
			t.Errorf("%s: got %+v and %q, want kind %d in column %q", c.model, p.Causes, p.Warnings, c.kind, c.column)
		}
	}
}

func TestThresholdAppliesToThePositiveClass(t *testing.T) {
	row := infer.Row{"rooms": 4, "town": "Ulm"}
	flat := float64(1 - must(load("kinds").Predict(t.Context(), row)).Values[0])
	for threshold, want := range map[float64]string{flat * 0.99: "flat", flat: "house", flat * 1.01: "house"} {
		p := must(must(load("kinds").With(infer.Options{Threshold: threshold})).Predict(t.Context(), row))
		if len(p.Classes) != 2 || p.Classes[0].Name != want {
			t.Errorf("threshold %v: got %+v, want %s first", threshold, p.Classes, want)
		}
	}
	if _, err := must(load("houses").With(infer.Options{Threshold: 0.3})).Predict(t.Context(), row); !errors.Is(err, infer.ErrIncompatible) {
		t.Errorf("threshold for a regression model: %v", err)
	}
	if _, err := load("kinds").With(infer.Options{Threshold: 1}); err == nil {
		t.Error("the threshold 1 was accepted")
	}
}

func TestMissingValuesAreImputedOnRequest(t *testing.T) {
	m, gap := load("commas"), infer.Row{"rooms": nil}
	got := must(must(m.With(infer.Options{Missing: "median"})).Predict(t.Context(), gap))
	want := must(m.Predict(t.Context(), infer.Row{"rooms": 4})) // between 3.5 and 4.5
	if got.Values[0] != want.Values[0] || len(got.Causes) != 1 || got.Causes[0].Kind != column.MissingValue {
		t.Errorf("got %v with %+v, want %v with one warning", got.Values, got.Causes, want.Values)
	}
	if _, err := m.Predict(t.Context(), gap); !errors.Is(err, column.ErrMissing) {
		t.Errorf("the original model: %v", err)
	}
}

func TestEveryLineKeepsItsPlace(t *testing.T) {
	for _, c := range []struct{ model, kind, text, want string }{
		{"reviews", "lines", "\ngood\n \r\nbad\n\n", "1:blank 2:ok 3:blank 4:ok 5:blank"},
		{"reviews", "lines", strings.Repeat("a", 16<<20+1) + "\ngood", "1:error 2:ok"},
		{"reviews", "text", strings.Repeat("a", 16<<20+1), "0:error"},
		{"reviews", "csv", "text\n\ngood\n\"bad\nfilm\"\n\ngood\n", "2:blank 3:ok 4:ok 6:blank 7:ok"},
		{"houses", "csv", "rooms,town\n1,Ulm\n2\n\nmany,Ulm\n3,Bonn\n", "2:ok 3:error 4:blank 5:error 6:ok"},
		{"houses", "json", "[1, 0, 1]\n\n[1,\n 0, 1] true\n[1, 0, 1]", "1:ok 3:ok 4:error 5:ok"},
		{"reviews", "json", `{"text": "good"}` + "\n\n" + `{"text": "bad\n\nfilm"}` + "\n\n" + `{"text": "bad"}`, "1:ok 2:blank 3:ok 4:blank 5:ok"},
		{"reviews", "json", `[{"text":` + "\n" + `"good"},` + "\n" + `{"text": "bad"}]`, "1:ok 3:ok"},
	} {
		var got []string
		opts := infer.FileOptions{Kind: c.kind, BlankLines: true, Stdin: strings.NewReader(c.text)}
		for batch, err := range load(c.model).PredictFiles(t.Context(), []string{"-"}, opts) {
			check(err)
			for _, p := range batch {
				state := "ok"
				if p.Err != nil {
					state = "error"
				} else if p.Values == nil {
					state = "blank"
				}
				got = append(got, fmt.Sprintf("%d:%s", p.Line, state))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%.80q: got %s, want %s", c.text, got, c.want)
		}
	}
}

func TestSequenceModelPredictsAClassPerStep(t *testing.T) {
	p := must(load("counting").Predict(t.Context(), infer.Values(make([]float32, 8))))
	if len(p.Steps) != 8 || p.Classes != nil {
		t.Fatalf("%d steps and %d classes, want 8 and none", len(p.Steps), len(p.Classes))
	}
	for i, c := range p.Steps {
		if row := p.Values[12*i : 12*(i+1)]; c.Probability != slices.Max(row) || c.Probability != row[c.ID] {
			t.Errorf("step %d: class %d with probability %v, of %v", i, c.ID, c.Probability, row)
		}
	}
}

func TestPredictFilesStreamsAndStopsWithTheCaller(t *testing.T) {
	m, in := load("houses"), strings.NewReader(strings.Repeat("[1, 0, 1]\n", 100000))
	for batch, err := range m.PredictFiles(t.Context(), []string{"-", "nowhere"}, infer.FileOptions{Kind: "json", Stdin: in}) {
		if err != nil || len(batch) == 0 || batch[0].Err != nil {
			t.Fatal(batch, err)
		}
		break
	}
	if in.Len() == 0 {
		t.Error("all input was read for the first batch")
	}
	for range m.PredictFiles(t.Context(), []string{"nowhere", "nowhere", "offers.csv"}, infer.FileOptions{}) {
		break // the runtime panics if the iterator continues
	}
	for _, err := range m.PredictFiles(t.Context(), []string{"offers.csv"}, infer.FileOptions{Kind: "xml"}) {
		if err == nil {
			t.Error("an invalid option was accepted")
		}
	}
}

func TestCancellationIsAnError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, predict := load("reviews").Predict(ctx, infer.Text("good"))
	_, generate := load("counting").Generate(ctx, "one", infer.Sampling{})
	_, embed := must(infer.LoadEncoder("tiny-bert")).Embed(ctx, "good")
	for i, err := range []error{predict, generate, embed} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

// The concurrent calls start on freshly loaded models, so that they also race for the lazily built networks and tokenizer caches.
func TestConcurrentCallsGiveTheResultsOfSequentialOnes(t *testing.T) {
	ctx, photo := t.Context(), must(os.ReadFile("photos/red/0.png"))
	newCall := func() func(i int) []any {
		homes, colors, reviews, counting := load("homes"), load("colors"), load("reviews"), load("counting")
		encoder := must(infer.LoadEncoder("tiny-bert"))
		return func(i int) []any {
			text := strings.Repeat("the ", i%3) + fmt.Sprint("good film ", i)
			return []any{
				must(homes.Predict(ctx, infer.Row{"photo": "photos/red/0.png", "rooms": i, "town": "ULM"})),
				must(colors.Predict(ctx, infer.ImageBytes(photo))),
				must(reviews.PredictBatch(ctx, slices.Repeat([]infer.Input{infer.Text(text)}, 1+i%9))),
				must(reviews.Predict(ctx, infer.Values(slices.Repeat([]float32{6}, 1+i%4)))), // more shapes than are cached
				must(counting.Generate(ctx, "one, ", infer.Sampling{Temperature: 2, Seed: uint64(i), MaxTokens: 12})),
				must(encoder.Embed(ctx, text)),
			}
		}
	}
	got, concurrent, sequential := make([][]any, 32), newCall(), newCall()
	var wg sync.WaitGroup
	for i := range got {
		wg.Add(1)
		go func() {
			defer wg.Done()
			got[i] = concurrent(i)
		}()
	}
	wg.Wait()
	for i := range got {
		if want := sequential(i); !reflect.DeepEqual(got[i], want) {
			t.Errorf("call %d: got %v, want %v", i, got[i], want)
		}
	}
}
