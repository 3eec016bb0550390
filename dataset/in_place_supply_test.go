package dataset

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// weightedValues is like sortedValues with the weights. It reads the samples that are not skipped, both singly and as a
// batch.
func weightedValues(t *testing.T, d Dataset) (all []string) {
	t.Helper()
	d, _ = screened(t, OneHot(d))
	batched, batch := supply.NewBatch(d)
	_, err := batch.Load(t.Context(), split.Permutation(1, 0, d.Len()))
	must(t, err)
	for _, d := range []Dataset{d, batched} {
		for i, s := range readAll(t, d) {
			all = append(all, fmt.Sprint(s.X, s.Y, Weights(d).Weight(i)))
		}
	}
	slices.Sort(all)
	return all
}

func TestWeightsAndWhereInPlaceGiveTheSamplesOfTheWholeTable(t *testing.T) {
	t.Parallel()
	for name, weights := range map[string][]string{"numbers": {"0.5", "0", "3"}, "Booleans": {"true", "false"}} {
		rows := parquetfile.ClickLog(0, 300)
		for i, row := range rows[1:] {
			row[1] = weights[i%len(weights)]
			if row[0] == "blue" { // an unselected row need not be valid
				row[4] = ""
			}
		}
		spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
		spec.SampleWeight, spec.Where, spec.Ignore = "n", "color=red,green", []string{"color"}
		got, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		whole := *spec
		whole.InPlace = false
		want, _ := opened(t, &whole, Env{CacheDir: t.TempDir()})
		if diff := cmp.Diff(weightedValues(t, want), weightedValues(t, got)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		_, notes := screened(t, got)
		text, count := fmt.Sprint(notes), fmt.Sprintf("where selects %d of 300", want.Len())
		if !strings.Contains(text, count) || strings.Contains(text, "invalid") {
			t.Errorf("%s: the notes are %s", name, text)
		}
	}
}

// changedLog returns two parts with a new color, larger numbers, and smaller prices.
func changedLog(t *testing.T) string {
	files := map[string][]byte{}
	for part := range 2 {
		rows := parquetfile.ClickLog(5000*part, 5000*part+200)
		for _, row := range rows[1:] {
			row[0], row[2] = strings.Replace(row[0], "blue", "pink", 1), "0.25"
		}
		files[fmt.Sprintf("part-%d.parquet", part)] = parquetOf(t, rows)
	}
	return writeTree(t, files)
}

func TestChangedValuesInPlaceGetTheWarningsOfTheWholeTable(t *testing.T) {
	t.Parallel()
	trained, _ := opened(t, logSpec(writeTree(t, logParts(t))), Env{CacheDir: t.TempDir()})
	dir, cache := changedLog(t), t.TempDir()
	for use, open := range map[string]func(*CSV) (Dataset, Dataset){
		"evaluation": func(spec *CSV) (Dataset, Dataset) {
			other, err := OtherAt(dir, "test", spec, trained.Info())
			must(t, err)
			return opened(t, other, Env{CacheDir: cache})
		},
		"further training": func(spec *CSV) (Dataset, Dataset) {
			return opened(t, spec, Env{CacheDir: cache, Fitted: PreprocessingOf(trained.Info())})
		},
	} {
		warnings := func(inPlace bool) []Note {
			spec := logSpec(dir)
			spec.InPlace = inPlace
			d, _ := open(spec)
			_, notes := screened(t, d)
			return slices.DeleteFunc(notes, func(n Note) bool { return !strings.HasPrefix(n.Topic, "values") })
		}
		want := warnings(false)
		for _, state := range []string{"empty", "full"} {
			if diff := cmp.Diff(want, warnings(true)); diff != "" || len(want) != 3 {
				t.Errorf("%s with the cache %s: want three warnings, %v\n%s", use, state, want, diff)
			}
		}
	}
}

func TestTrainingWarnsOfAValueOutsideTheSampleAlsoFromTheCache(t *testing.T) {
	t.Parallel()
	trained, _ := opened(t, logSpec(writeTree(t, logParts(t))), Env{CacheDir: t.TempDir()})
	rows := parquetfile.ClickLog(0, 600)
	rows[333][2] = "1e6"
	spec := logSpec(writeTree(t, map[string][]byte{"a.parquet": parquetOf(t, rows)}))
	env := Env{CacheDir: t.TempDir(), Fitted: PreprocessingOf(trained.Info()), sampleRows: 4} // of which line 333 is none
	for range 2 {
		var log bytes.Buffer
		env.Log = slog.New(slog.NewTextHandler(&log, nil))
		train, _ := opened(t, spec, env)
		must(t, readError(train))
		if strings.Count(log.String(), "column price") != 1 || !strings.Contains(log.String(), "line 333") {
			t.Errorf("the log is %q, want one warning on the price in line 333", &log)
		}
	}
}

func TestOnlyTheFirstNodeOfARunReadsTheSample(t *testing.T) {
	t.Parallel()
	s := &shelf{files: logParts(t)}
	spec := logSpec(shelfURL)
	open := func(version int, set func(*Env)) (train Dataset, bytes int64) {
		env := s.env(t)
		env.Numerics = version
		set(&env)
		s.change(func() { s.read = 0 })
		train, _ = opened(t, spec, env)
		s.change(func() { bytes = s.read })
		return train, bytes
	}
	for _, version := range []int{10, 11} {
		cache := t.TempDir()
		first, withSample := open(version, func(e *Env) { e.CacheDir = cache })
		_, footers := open(version, func(e *Env) { e.CacheDir = cache })
		if footers >= withSample {
			t.Fatalf("numerics %d: opening took %d bytes, and %d with a cache", version, withSample, footers)
		}
		peer, err := NewShare(t.Context(), spec, first, nil)
		must(t, err)
		bound, fitted := supply.Of(first).Binding, PreprocessingOf(first.Info())
		for name, c := range map[string]struct {
			set     func(*Env)
			samples bool
		}{
			"resumed":      {func(e *Env) { e.Parts, e.Target = bound, "class" }, version == 10},
			"resumed fork": {func(e *Env) { e.Parts, e.Fitted = bound, fitted }, version == 10},
			"other loss":   {func(e *Env) { e.Parts, e.Target = bound, "number" }, true},
			"new head":     {func(e *Env) { e.Parts, e.Fitted = bound, fitted.WithoutLabels() }, version == 10},
			"host": {func(e *Env) {
				e.Peers, e.TableAt, e.KeepDir, e.KeepBytes = peer, shelfURL, t.TempDir(), 1<<20
			}, false},
		} {
			d, got := open(version, c.set)
			if (got > footers) != c.samples {
				t.Errorf("numerics %d, %s: read %d bytes; the footers have %d", version, name, got, footers)
			}
			if !c.samples && (d.Fingerprint() != first.Fingerprint() || !bytes.Equal(supply.Of(d).Binding, bound)) {
				t.Errorf("numerics %d, %s: the data is not that of the first node", version, name)
			}
		}
	}
}

func TestTheStoredFitIsTheSameWhetherThePreprocessingIsFittedOrGiven(t *testing.T) {
	t.Parallel()
	spec := logSpec(writeTree(t, logParts(t)))
	spec.Missing, spec.Where = "drop", "color=red,green"
	first, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	second, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Target: "class", Fitted: PreprocessingOf(first.Info())})
	if diff := cmp.Diff(string(supply.Of(first).Binding), string(supply.Of(second).Binding)); diff != "" {
		t.Error(diff)
	}
}

func TestTheBindingOfNumerics10KeepsItsFields(t *testing.T) {
	t.Parallel()
	train, _ := opened(t, logSpec(writeTree(t, logParts(t))), Env{CacheDir: t.TempDir(), Numerics: 10})
	var released struct {
		Columns []string
		Parts   []struct{ Name, Size, Footer, Rows, Split, Partition, Sampled any }
	}
	strict := json.NewDecoder(bytes.NewReader(supply.Of(train).Binding))
	strict.DisallowUnknownFields()
	must(t, strict.Decode(&released))
}
