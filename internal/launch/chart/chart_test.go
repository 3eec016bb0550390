package chart

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// run makes a run of so many epochs of ten steps of 64 samples, 100 ms each, on
// three nodes, of which one is lost in the middle and one joins at three quarters.
func run(name string, epochs int, validated bool) *observe.Run {
	s := &observe.Steps{}
	for i := range 10 * epochs {
		world := 3
		if i >= 5*epochs && i < 8*epochs {
			world = 2
		}
		s.At, s.Rate, s.World = append(s.At, float64(i+1)/10), append(s.Rate, 640), append(s.World, world)
	}
	r := &observe.Run{Name: name, Steps: s, Scalars: []string{"loss", "top_k_accuracy"}, Events: []observe.Event{
		{At: s.At[5*epochs-1] + 0.001, Kind: "lost"}, {At: s.At[8*epochs-1] + 0.001, Kind: "joined"}, {At: 0.5, Kind: "checkpoint"},
	}}
	for i := range epochs {
		values := map[string]train.Number{"loss": train.Number(1 / float64(i+1)), "top_k_accuracy": train.Number(1 - 1/float64(i+2))}
		if validated {
			values["val_loss"], values["val_top_k_accuracy"] = train.Number(1.2/float64(i+1)), train.Number(math.NaN())
		}
		r.Epochs = append(r.Epochs, observe.Epoch{Number: i + 1, LR: 0.01, Values: values})
	}
	return r
}

// svg returns a figure as text.
func svg(t *testing.T, p *Figure, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	w, err := p.render(".svg")
	if err != nil {
		t.Fatal(err)
	}
	return string(w)
}

func curves(t *testing.T, runs ...*observe.Run) string {
	t.Helper()
	p, err := Curves(runs)
	return svg(t, p, err)
}

// color is how a color is written in an SVG file.
func colour(i int) string { return fmt.Sprintf("stroke:#%02X%02X%02X", hue(i).R, hue(i).G, hue(i).B) }

func TestTheCurvesOfARunAreDrawn(t *testing.T) {
	got := curves(t, run("small", 6, true))
	for _, want := range []string{
		">small<", ">loss<", ">top k accuracy<", ">learning rate<", ">samples per second<", ">nodes<", ">epoch<", ">seconds<",
		">training<", ">validation<", ">node lost<", ">node joined<",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the figure has no %s", want)
		}
	}
	if strings.Contains(got, ">node left<") {
		t.Error("the legend has a word for what is not in the figure")
	}
	if n := strings.Count(got, colour(1)); n != 2 { // the legend's, and the loss; there is no number in the other
		t.Errorf("%d lines in the colour of validation, want 2", n)
	}
}

func TestMissingNumbersAreNotDrawn(t *testing.T) {
	got := curves(t, run("small", 6, false))
	for _, unwanted := range []string{">validation<", ">training<"} {
		if strings.Contains(got, unwanted) {
			t.Errorf("the figure has %s", unwanted)
		}
	}
	young := &observe.Run{Name: "young", Steps: run("", 1, false).Steps}
	if got := curves(t, young); strings.Contains(got, ">loss<") || !strings.Contains(got, ">nodes<") {
		t.Error("before the first epoch ends there is throughput, and no loss")
	}
	if _, err := Curves([]*observe.Run{{Name: "empty"}}); err == nil {
		t.Error("nothing can be drawn")
	}
}

func TestSeveralRunsShareOneFigure(t *testing.T) {
	var runs []*observe.Run
	for i := range 12 { // more than there are colours, and than fit a line of the legend
		runs = append(runs, run(fmt.Sprintf("a run with quite a long name %d", i), i+1, i%2 == 0))
	}
	got := curves(t, runs...)
	for _, r := range runs {
		if !strings.Contains(got, ">"+r.Name+"<") {
			t.Errorf("no word of %s", r.Name)
		}
	}
	for i := range palette {
		if !strings.Contains(got, colour(i)) {
			t.Errorf("colour %d is not used", i)
		}
	}
}

func TestThroughputIsSamplesOverTime(t *testing.T) {
	s := run("", 4, false).Steps
	for i := range s.Rate { // every other step takes three times as long
		s.Rate[i] /= float64(1 + 2*(i%2))
	}
	points := throughput(s, 1)
	if n := len(points); n != 10 || points[0].X != 0.1 || points[n-1].X != 4 {
		t.Errorf("%d points, from %v to %v s", n, points[0].X, points[n-1].X)
	}
	for _, p := range points {
		if math.Abs(p.Y-320) > 50 { // a step more or less in eight
			t.Errorf("at %v s the rate is %v, want about 320", p.X, p.Y)
		}
	}
}

func TestTheNumberOfNodesIsAStepFunction(t *testing.T) {
	got := fmt.Sprint(nodes(run("", 2, false).Steps, 1))
	if want := "[{0 3} {1.1 3} {1.1 2} {1.7 2} {1.7 3} {2 3}]"; got != want {
		t.Errorf("nodes are %s, want %s", got, want)
	}
}

func TestInfiniteNumbersAreNotDrawn(t *testing.T) {
	r := run("diverged", 5, false)
	for i := range r.Epochs {
		r.Epochs[i].Values["loss"] = train.Number(math.Inf(1))
		r.Epochs[i].LR = train.Number(math.NaN())
	}
	if got := curves(t, r); strings.Contains(got, "NaN") || strings.Contains(got, "Inf") {
		t.Error("the figure is drawn to infinity")
	}
}

func TestEqualRunsMakeEqualBytes(t *testing.T) {
	for _, ext := range Formats {
		var files [2][]byte
		for i := range files {
			p, err := Curves([]*observe.Run{run("small", 6, true)})
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "x"+ext)
			if err := p.Save(path); err != nil {
				t.Fatal(err)
			}
			files[i], err = os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(files[0], files[1]) {
			t.Errorf("two %s files of one run differ", ext)
		}
	}
}

func TestAFailedSaveLeavesTheOldFile(t *testing.T) {
	p, err := Confusion("", [][]uint64{{1}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, path := range []string{filepath.Join(dir, "x.bmp"), filepath.Join(dir, "nowhere", "x.svg")} {
		if err := p.Save(path); err == nil || !strings.Contains(err.Error(), "x.") {
			t.Errorf("saving %s: %v", path, err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "x.png"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := p.Save(filepath.Join(dir, "x.png")); err == nil {
		t.Error("a file took a directory's place")
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 1 {
		t.Errorf("%v is left (%v)", left, err)
	}
}

func TestTicksAreRoundAndDifferent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lo := rapid.Float64Range(-1e7, 1e7).Draw(t, "lo")
		width := math.Pow(10, rapid.Float64Range(-6, 7).Draw(t, "width"))
		if width < math.Abs(lo)*1e-6 {
			t.Skip("narrower than what labels have digits for")
		}
		s := scale{labels: 5, integers: rapid.Bool().Draw(t, "integers")}
		seen := map[string]bool{}
		ticks := s.Ticks(lo, lo+width)
		if len(ticks) > 7 || len(ticks) < 2 && !s.integers {
			t.Fatalf("%d ticks from %v to %v", len(ticks), lo, lo+width)
		}
		for _, tick := range ticks {
			if seen[tick.Label] {
				t.Fatalf("two ticks are called %s: %v", tick.Label, ticks)
			}
			seen[tick.Label] = true
		}
	})
}

func TestLabelsAreShort(t *testing.T) {
	for _, c := range []struct {
		x, step float64
		want    string
	}{
		{0, 0.1, "0"}, {0.30000000000000004, 0.1, "0.3"}, {0.25, 0.05, "0.25"}, {5, 5, "5"}, {1500, 500, "1500"}, {15000, 5000, "15k"},
		{12500, 500, "12.5k"}, {2e6, 1e6, "2M"}, {2.5e6, 5e5, "2.5M"}, {2e-5, 1e-5, "2e-05"}, {-3, 1, "-3"},
	} {
		if got := label(c.x, c.step); got != c.want {
			t.Errorf("label(%v, %v) = %q, want %q", c.x, c.step, got, c.want)
		}
	}
}

func TestAConfusionMatrixShowsItsCounts(t *testing.T) {
	p, err := Confusion("test samples", [][]uint64{{180, 20}, {31, 169}}, []string{"cats", "dogs"})
	got := svg(t, p, err)
	for _, want := range []string{">test samples<", ">180<", ">20<", ">31<", ">169<", ">cats<", ">dogs<", ">true class<", ">predicted class<"} {
		if !strings.Contains(got, want) {
			t.Errorf("the figure has no %s", want)
		}
	}
	if _, err := Confusion("", nil, nil); err == nil {
		t.Error("a matrix of no class is drawn")
	}
	if _, err := Confusion("", [][]uint64{{1, 2}, {3}}, nil); err == nil {
		t.Error("a matrix with a short row is drawn")
	}
}

// The middle of each image has the color that it was given.
func TestASheetShowsTheColoursOfItsImages(t *testing.T) {
	photos := []Photo{{Pixels: make([]float32, 12)}, {Pixels: make([]float32, 12), Caption: [2]string{"cat as dog", "sample 7"}}}
	for i := 0; i < 12; i += 3 {
		photos[1].Pixels[i] = 1 // red
	}
	p, err := Sheet("worst", []int{2, 2, 3}, photos)
	if got := svg(t, p, err); !strings.Contains(got, ">cat as dog<") || !strings.Contains(got, ">sample 7<") {
		t.Error("the figure has no captions")
	}
	w, err := p.render(".png")
	if err != nil {
		t.Fatal(err)
	}
	img, err := png.Decode(bytes.NewReader(w))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []uint32{0, 0xffff} {
		x, y := (margin+i*(cellWidth+gutter)+thumb/2)*dpi/72, (36+thumb/2)*dpi/72
		if r, g, b, _ := img.At(x, y).RGBA(); r != want || g != 0 || b != 0 {
			t.Errorf("image %d is %x %x %x, want %x 0 0", i, r, g, b, want)
		}
	}
	for _, shape := range [][]int{{4}, {2, 2, 2}, {2, 3, 3}} {
		if _, err := Sheet("", shape, photos); err == nil {
			t.Errorf("images of shape %v are drawn", shape)
		}
	}
}

func TestStepsAreDrawnWhateverTheirTimes(t *testing.T) {
	for name, at := range map[string]func(i int) float64{
		"descending": func(i int) float64 { return float64(100 - i) },
		"equal":      func(int) float64 { return 3 },
		"zero":       func(int) float64 { return 0 },
		"a jump":     func(i int) float64 { return float64((i + 30) % 60) },
	} {
		r := run(name, 6, false)
		for i := range r.Steps.At {
			r.Steps.At[i] = at(i)
		}
		if got := curves(t, r); !strings.Contains(got, "samples per second") || strings.Contains(got, "NaN") {
			t.Errorf("%s: no throughput, or a coordinate that is NaN", name)
		}
	}
}

func TestAGridHasRowsOfEnlargedImages(t *testing.T) {
	images := slices.Repeat([][]float32{{0, 0, 0, 1}}, GridColumns+1)
	img, err := Grid([]int{2, 2}, images)
	const cell = gridCell + gridGap
	if err != nil || img.Bounds().Size() != image.Pt(GridColumns*cell+gridGap, 2*cell+gridGap) {
		t.Fatalf("got %v, %v", img, err)
	}
	for at, want := range map[image.Point]uint32{{gridGap, gridGap}: 0, {cell - 1, 2*cell - 1}: 0xffff, {cell, cell}: 0x8080} {
		if r, _, _, _ := img.At(at.X, at.Y).RGBA(); r != want {
			t.Errorf("pixel %v is %x, want %x", at, r, want)
		}
	}
	if _, err := Grid([]int{4}, images); err == nil {
		t.Error("vectors are drawn as images")
	}
}
