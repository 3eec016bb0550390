package draft

import (
	"context"
	"fmt"
	"image"
	"image/color"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

var timer = Timer{Threads: 2, Trial: 10 * time.Millisecond}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var encoders = map[string]func(io.Writer, image.Image) error{
	"gif": func(w io.Writer, img image.Image) error { return gif.Encode(w, img, nil) },
	"jpg": func(w io.Writer, img image.Image) error { return jpeg.Encode(w, img, nil) },
	"png": png.Encode,
}

// writeImages writes images in several formats into a folder for the reddish and one for the bluish.
func writeImages(t *testing.T, dir string, side, each int) {
	t.Helper()
	for class, name := range []string{"blue", "red"} {
		check(t, os.MkdirAll(filepath.Join(dir, name), 0o755))
		for ext, encode := range encoders {
			for i := range each {
				img := image.NewRGBA(image.Rect(0, 0, side, side))
				for p := range side * side {
					img.Set(p%side, p/side, color.RGBA{uint8(100 + 60*class + 7*i), uint8(p % 251), uint8(160 - 60*class + 5*i), 255})
				}
				file, err := os.Create(filepath.Join(dir, name, fmt.Sprintf("%d.%s", i, ext)))
				check(t, err)
				check(t, encode(file, img))
				check(t, file.Close())
			}
		}
	}
}

// The first job for photos learns from its first steps on. If the colors are not centred, its loss stands still for hundreds.
func TestTheFirstJobForPhotosLearnsAtOnce(t *testing.T) {
	ctx, dir := context.Background(), t.TempDir()
	const side, each = 40, 7
	writeImages(t, filepath.Join(dir, "photos"), side, each)
	env := dataset.Env{Dir: dir, CacheDir: filepath.Join(dir, "cache")}
	g, err := dataset.GuessSpec(ctx, "photos", dataset.Hints{}, env)
	check(t, err)
	data, test, err := g.Open(ctx, env)
	check(t, err)
	defer dataset.Close(data, test)
	if in := data.Info().Input; in[0] != side || data.Len()+test.Len() != 2*each*len(encoders) {
		t.Fatalf("%d samples of %v to train on, %d to test", data.Len(), in, test.Len())
	}
	j, err := job.Parse("job.yaml", []byte(fromScratch(subject{Name: "photos", Data: recipe.Data{Spec: g.Spec, Info: data.Info(), Samples: data.Len()}}).String()))
	check(t, err)
	j.Epochs = 8
	task, err := train.NewTask(j, data, test)
	check(t, err)
	fitted, err := train.Fit(ctx, task, 0, nil)
	check(t, err)
	least := fitted.History[0].Train[0]
	for _, epoch := range fitted.History { // one has only two steps, so its loss may rise again by chance
		least = min(least, epoch.Train[0])
	}
	if least > 0.25 {
		t.Errorf("in %d steps the loss falls to %v, want one well below that of guessing, 0.69", fitted.Steps, least)
	}
}

func TestMorePhotosGetASmallerSize(t *testing.T) {
	ctx, dir := context.Background(), t.TempDir()
	writeImages(t, filepath.Join(dir, "photos"), 160, 1)
	g, err := dataset.GuessSpec(ctx, "photos", dataset.Hints{}, dataset.Env{Dir: dir, CacheDir: filepath.Join(dir, "cache")})
	check(t, err)
	if g.Photos != 2*len(encoders) {
		t.Fatalf("%d photos found, want %d", g.Photos, 2*len(encoders))
	}
	for _, c := range []struct{ photos, side int }{{2000, 128}, {10_000, 96}, {1e9, smallestPhoto}} {
		g.Photos = c.photos
		check(t, fitPhotos(g))
		if size := g.Spec.(*dataset.ImageFolder).Size; size[0] != c.side || size[1] != c.side {
			t.Errorf("%d photos are resized to %v, want %d pixels", c.photos, size, c.side)
		}
	}
}

func TestEveryComputerWritesTheSameJob(t *testing.T) {
	dir := t.TempDir()
	writeImages(t, filepath.Join(dir, "photos"), 160, 2)
	var now time.Time
	slowClock := func() time.Time {
		now = now.Add(time.Hour)
		return now
	}
	small := Timer{Threads: 2, shortage: &memlimit.Error{What: "training", Need: 2e9, Limit: 1e9}}
	var jobs []string
	for _, timer := range []Timer{{Threads: 4}, {Threads: 1, clock: slowClock}, small} {
		notes := ""
		env := dataset.Env{Dir: dir, CacheDir: filepath.Join(dir, "cache")}
		r := Request{Name: "photos", Machines: 1, Env: env, Timer: timer, Notify: func(s string) { notes += s }}
		r.Opened = func(dataset.Dataset) {}
		text, err := r.ForFiles(t.Context(), "photos")
		check(t, err)
		jobs = append(jobs, regexp.MustCompile(`(?m)^# +takes up to .*\n`).ReplaceAllString(text, ""))
		if isTold := strings.Contains(notes, "needs 2.00 GB"); isTold != (timer.shortage != nil) {
			t.Errorf("with the shortage %v, the notes are %q", timer.shortage, notes)
		}
	}
	if jobs = slices.Compact(jobs); len(jobs) != 1 || now.IsZero() {
		t.Errorf("the jobs differ, or the clock was not read:\n%s", strings.Join(jobs, "\n"))
	}
}

// Steps of a small network take less time than the unit in which systems count CPU time.
func TestTheTimeOfShortStepsIsKnown(t *testing.T) {
	spec, _ := dataset.NewSpec("csv")
	table := spec.(*dataset.CSV)
	table.Path, table.Target = "table.csv", "y"
	took, err := timer.trainingTime(context.Background(), subject{Name: "table", Data: recipe.Data{
		Spec: table, Samples: 1e6, Info: dataset.Info{Name: "table", Input: []int{3}, Target: 1, Classes: 2},
	}})
	check(t, err)
	t.Log(took)
	if took < 10*time.Second { // 14 microseconds for each step
		t.Errorf("training with a million rows takes %v", took)
	}
}
