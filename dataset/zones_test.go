package dataset

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/zone"
)

// berlinSpec reads the hours of 00:50, 01:10 and 09:00 UTC on 2024-10-27, from a column in Europe/Berlin.
func berlinSpec(inPlace bool) *CSV {
	spec := newCSV()
	spec.Path, spec.Target, spec.InPlace, spec.TestSplit = "testdata/meanings/berlin.parquet", "y", inPlace, 0
	spec.Dates, spec.Normalize = "parts", "none"
	return spec
}

// wantHours checks the sorted hours of such a table, and returns its preprocessing after a round trip through JSON.
func wantHours(t *testing.T, spec *CSV, env Env, want ...float32) (stored *Preprocessing) {
	t.Helper()
	env.CacheDir = t.TempDir()
	train, _ := opened(t, spec, env)
	selected, _ := screened(t, train)
	var got []float32
	for _, s := range readAll(t, selected) {
		got = append(got, s.X...)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("in place %v: got the hours %v, want %v", spec.InPlace, got, want)
	}
	must(t, json.Unmarshal(PreprocessingOf(train.Info()).Encode(), &stored))
	return stored
}

func TestAModelReadsByItsStoredZoneRules(t *testing.T) {
	t.Parallel()
	tokyo, err := zone.RulesOf("Asia/Tokyo", numerics.Newest)
	must(t, err)
	for _, inPlace := range []bool{false, true} {
		model := wantHours(t, berlinSpec(inPlace), Env{}, 2, 2, 10)
		read := model.Preprocess.Table.Columns[0].Read
		if read.ZoneRules == nil {
			t.Error("the model stores no rules")
		}
		read.Zone, read.ZoneRules = "Europe/Unheard_Of", tokyo
		wantHours(t, berlinSpec(inPlace), Env{Fitted: model}, 9, 10, 18)
	}
}

// The test runs itself again, because Go reads ZONEINFO once in a process.
func TestOnlyOldRunsUseTheZoneDatabaseOfTheHost(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("an emulated test cannot start its own program")
	}
	if !strings.HasSuffix(os.Getenv("ZONEINFO"), "altered") {
		const counts, fiveHours = "\x00\x00\x00\x01\x00\x00\x00\x04", "\x00\x00\x46\x50\x00\x00ZZZ\x00"
		file := "TZif" + strings.Repeat("\x00", 32) + counts + fiveHours
		dir := writeTree(t, map[string][]byte{"altered/Europe/Berlin": []byte(file)})
		again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), "ZONEINFO="+dir+"/altered", "TZ=Asia/Tokyo")
		if output, err := again.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, output)
		}
		return
	}
	for _, inPlace := range []bool{false, true} {
		spec := berlinSpec(inPlace)
		old := wantHours(t, spec, Env{Numerics: 11}, 5, 6, 14)
		wantHours(t, spec, Env{Fitted: old}, 2, 2, 10)
		model := wantHours(t, spec, Env{}, 2, 2, 10)
		spec.Where = "at=2024-10-27 02:50:00+02:00,2024-10-27 02:10:00+01:00"
		wantHours(t, spec, Env{Fitted: model}, 2, 2)
	}
}
