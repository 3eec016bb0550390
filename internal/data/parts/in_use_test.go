package parts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// A usedBucket holds a table that other programs change. Each part has groupRows rows.
type usedBucket struct {
	files    map[string]string
	commits  int
	archived string // the prefix of the files that cannot be read, if any
	onList   func() // may be nil
}

func (b *usedBucket) String() string { return "s3://logs" }

func (b *usedBucket) Objects(_ context.Context, prefix string) (all []objects.Object, _ error) {
	if b.onList != nil {
		b.onList()
	}
	for name, content := range b.files {
		if strings.HasPrefix(name, prefix) {
			all = append(all, objects.Object{Name: name, Size: int64(len(content)), Version: "1"})
		}
	}
	return all, nil
}

func (b *usedBucket) Range(_ context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	if b.archived != "" && strings.HasPrefix(name, b.archived) {
		return nil, "", fs.ErrPermission
	}
	return io.NopCloser(io.NewSectionReader(strings.NewReader(b.files[name]), off, n)), "1", nil
}

func (b *usedBucket) options() Options {
	return Options{Path: b.String(), Partitions: true, Bucket: func(string) (objects.Store, error) { return b, nil }}
}

// athenaName returns the name of a day's part, which has no extension.
func athenaName(day int) string { return fmt.Sprintf("day=%d/000000_0", day) }

func (b *usedBucket) addDay(t *testing.T, day int) {
	file, err := parquetfile.Encode(parquetfile.ClickLog(day*groupRows, (day+1)*groupRows), groupRows)
	must(t, err)
	b.files[athenaName(day)] = string(file)
}

// commit adds a day's part to the Delta log, or replaces it there. vector is its deletion vector as JSON.
func (b *usedBucket) commit(day int, vector string) {
	const actions = `{"protocol": {}} {"metaData": {"partitionColumns": ["day"]}} {"remove": {"path": %q}}
		{"add": {"path": %[1]q, "size": %d, "partitionValues": {"day": "%d"}, "deletionVector": %s}}`
	name, commit := athenaName(day), fmt.Sprintf("_delta_log/%020d.json", b.commits)
	b.files[commit] = fmt.Sprintf(actions, name, len(b.files[name]), day, vector)
	b.commits++
}

func (b *usedBucket) commitDay(t *testing.T, day int) {
	b.addDay(t, day)
	b.commit(day, "null")
}

func TestADeltaTableIsReadWhileAStreamCommits(t *testing.T) {
	t.Parallel()
	b := &usedBucket{files: map[string]string{}}
	b.onList = func() { b.commitDay(t, b.commits+1) }
	table, err := Open(t.Context(), b.options())
	must(t, err)
	if rows := table.Len(split.Train); rows != 2*groupRows || table.versions[athenaName(2)] != "1" {
		t.Errorf("got %d rows and the versions %v, want those of the second commit", rows, table.versions)
	}
}

func TestOnlySelectedPartsMustBeReadable(t *testing.T) {
	t.Parallel()
	b := &usedBucket{files: map[string]string{}}
	b.commitDay(t, 1)
	b.commitDay(t, 2)
	b.commit(1, `{"storageType": "i"}`)
	byFilter, byPattern := b.options(), b.options()
	filter, err := schema.ParseFilter("day=2", numerics.Newest)
	must(t, err)
	byFilter.Filter, byPattern.Path = filter, "s3://logs/day=[2-9]"
	for _, o := range []Options{byFilter, byPattern} {
		table, err := Open(t.Context(), o)
		must(t, err)
		if len(table.Parts) != 1 || table.Parts[0].Name != athenaName(2) {
			t.Errorf("got %+v", table.Parts)
		}
	}
}

func TestANightNeedsNoPartOfEarlierPeriods(t *testing.T) {
	t.Parallel()
	addWithManifest := func(b *usedBucket, t *testing.T, day int) {
		b.addDay(t, day)
		b.files[fmt.Sprintf("day=%d/manifest", day)] = "s3://logs/" + athenaName(day)
	}
	for fault, c := range map[string]struct {
		add   func(*usedBucket, *testing.T, int)
		spoil func(*usedBucket)
	}{
		"permission":       {addWithManifest, func(b *usedBucket) { b.archived = "day=1/" }},
		"deletion vectors": {(*usedBucket).commitDay, func(b *usedBucket) { b.commit(1, `{"storageType": "i"}`) }},
		"is absent":        {(*usedBucket).commitDay, func(b *usedBucket) { delete(b.files, athenaName(1)) }},
	} {
		t.Run(fault, func(t *testing.T) {
			b := &usedBucket{files: map[string]string{}}
			o := b.options()
			o.Cut = &Cut{By: []string{"day"}, Rows: groupRows}
			for day := 1; day <= 3; day++ {
				c.add(b, t, day)
			}
			first, err := Open(t.Context(), o)
			must(t, err)
			c.spoil(b)
			if _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), fault) {
				t.Errorf("from scratch: got %v", err)
			}
			last := &first.Binding
			for day := 4; day <= 5; day++ {
				c.add(b, t, day)
				var notes string
				last, notes = nightAfterPeriod(t, o, last, day-2)
				hasDay := slices.ContainsFunc(last.Parts, func(p Part) bool { return p.Name == athenaName(day) })
				isNamed := strings.Contains(notes, athenaName(1))
				if !hasDay || last.Len(split.Train) != 2*groupRows || isNamed != (b.commits > 0) {
					t.Errorf("day %d: got %+v and the notes %s", day, last.Parts, notes)
				}
			}
		})
	}
}

// nightAfterPeriod returns the parts and the notes of the night after one that has finished with some period.
func nightAfterPeriod(t *testing.T, o Options, earlier *Binding, period int) (next *Binding, notes string) {
	t.Helper()
	bound, err := json.Marshal(earlier)
	must(t, err)
	starts := []supply.Start{{Bound: bound, Period: period, Finished: true}}
	night, err := Log{Options: o}.Continue(t.Context(), supply.Past{Starts: starts, Latest: earlier.night()})
	must(t, err)
	must(t, json.Unmarshal(night.Bound, &next))
	return next, fmt.Sprint(night.Notes)
}

func TestKeysKeepTheirRepeatedSlashes(t *testing.T) {
	t.Parallel()
	b := &usedBucket{files: map[string]string{}}
	b.addDay(t, 1)
	part := b.files[athenaName(1)]
	b.files = map[string]string{"/a.parquet": part, "x//b": part, "x//c": part, "x//manifest": "s3://logs/x//b"}
	o := b.options()
	o.Format.Numerics = numerics.DoubtfulParts.Last() // the unlisted part is read
	table, err := Open(t.Context(), o)
	must(t, err)
	if table.Len(split.Train) != 3*groupRows || !strings.Contains(fmt.Sprint(table.Notes), "manifest): x//c") {
		t.Errorf("got %+v and the notes %v", table.Parts, table.Notes)
	}
	o.Bound, err = json.Marshal(table.Binding)
	must(t, err)
	_, err = Open(t.Context(), o)
	must(t, err)
}
