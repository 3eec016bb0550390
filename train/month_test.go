package train_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// The model of countingJob shows what it has learned. Each row has a category of its own, and the learning rate is so
// low that the category's weight moves by countingUnit whenever the row is learned: up for the label 1, and down for 0.
// The first day has each category with both labels.
const (
	countingJob = `data:
  csv:
    {path: log, in_place: true, partitions: %v, target: y, categorical: [slot], ignore: [day], on_broken: skip,
     test_split: 0, periods: {by: [day], rows: %d}}
model: [{dense: {units: 1, activation: sigmoid, use_bias: false, kernel_initializer: zeros}}]
loss: binary_crossentropy
optimizer: {sgd: {learning_rate: 0.064, momentum: 0}}
batch: {global: 64, microbatch: 32}
shuffle: shards
`
	countingUnit = 0.064 / 64 / 2
	slots        = 300
)

// A logRow has the label 0 or 1, or -1 if it is invalid.
type logRow struct{ day, slot, label int }

// A changingLog is a table that knows which rows are right.
type changingLog struct {
	t           *testing.T
	random      *rand.Rand
	cfg         train.Config
	partitioned bool

	parts   map[string][]logRow
	written int      // parts so far
	truth   []logRow // by slot, including the rows that retention has deleted
}

func dateOf(day int) string {
	return time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// newChangingLog returns a log with the days 1 to 3.
func newChangingLog(t *testing.T, seed uint64, partitioned bool, periodRows int) *changingLog {
	l := &changingLog{t: t, random: rand.New(rand.NewPCG(seed, 0)), partitioned: partitioned}
	j, err := job.Parse("log.yaml", fmt.Appendf(nil, countingJob, partitioned, periodRows))
	l.must(err)
	env := dataset.Env{Dir: t.TempDir(), CacheDir: t.TempDir()}
	l.cfg = train.Config{Job: j, Data: env, Dir: t.TempDir(), Threads: 1}
	l.parts = map[string][]logRow{}
	var first []logRow
	for slot := range 2 * slots {
		first = append(first, logRow{1, slot / 2, slot % 2})
	}
	l.add(first)
	l.add(l.newRows(2, 6))
	l.add(l.newRows(3, 6))
	return l
}

func (l *changingLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *changingLog) periods() *dataset.Periods { return l.cfg.Job.Data.(*dataset.CSV).Periods }

func (l *changingLog) newRows(day, count int) []logRow {
	for range count {
		l.truth = append(l.truth, logRow{day, len(l.truth), l.random.IntN(2)})
	}
	return slices.Clone(l.truth[len(l.truth)-count:])
}

// add writes rows to a new part, or to one in each of their partitions.
func (l *changingLog) add(rows []logRow) {
	l.written++
	byName := map[string][]logRow{}
	for _, row := range rows {
		name := fmt.Sprintf("log-%03d.parquet", l.written)
		if l.partitioned {
			name = "day=" + dateOf(row.day) + "/" + name
		}
		byName[name] = append(byName[name], row)
	}
	for name, rows := range byName {
		l.write(name, rows)
	}
}

// write replaces a part, or removes it if there are no rows.
func (l *changingLog) write(name string, rows []logRow) {
	if l.parts[name] = rows; len(rows) == 0 {
		delete(l.parts, name)
		l.must(os.Remove(filepath.Join(l.cfg.Data.Dir, "log", name)))
		return
	}
	fields := [][]string{{"slot", "y", "day"}}
	for _, row := range rows {
		label := strings.TrimPrefix(strconv.Itoa(row.label), "-1")
		fields = append(fields, []string{fmt.Sprintf("s%03d", row.slot), label, dateOf(row.day)})
	}
	for i := 0; l.partitioned && i < len(fields); i++ {
		fields[i] = fields[i][:2]
	}
	content, err := parquetfile.Encode(fields, 2*slots+20)
	l.must(err)
	logPart{name, content}.writeTo(l.t, l.cfg.Data.Dir)
}

// correct changes the label of a row of some day, and overwrites its part.
func (l *changingLog) correct(day, nth int) {
	row := &l.truth[slices.IndexFunc(l.truth, func(r logRow) bool { return r.day == day })+nth]
	for name, rows := range l.parts {
		if at := slices.Index(rows, *row); at >= 0 {
			row.label = 1 - row.label
			rows[at] = *row
			l.write(name, rows)
			return
		}
	}
}

// compact rewrites all parts.
func (l *changingLog) compact(shuffles bool) {
	var all []logRow
	for _, name := range slices.Sorted(maps.Keys(l.parts)) {
		all = append(all, l.parts[name]...)
		l.write(name, nil)
	}
	if shuffles {
		l.random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	}
	l.add(all)
}

// expire deletes the rows up to a day.
func (l *changingLog) expire(day int) {
	isOld := func(r logRow) bool { return r.day <= day }
	for name, rows := range maps.Clone(l.parts) {
		if slices.ContainsFunc(rows, isOld) {
			l.write(name, slices.DeleteFunc(rows, isOld))
		}
	}
}

// spoil makes the first part of one of the first days unreadable.
func (l *changingLog) spoil(day int) {
	path := filepath.Join(l.cfg.Data.Dir, "log", "day="+dateOf(day), fmt.Sprintf("log-%03d.parquet", day))
	info, err := os.Stat(path)
	l.must(err)
	l.must(os.WriteFile(path, make([]byte, info.Size()), 0o644))
}

// counts returns by how many units the weight of each slot has moved.
func counts(r train.Result) (all []int) {
	for _, weight := range r.Snapshot().Model[0].Data {
		all = append(all, int(math.Round(float64(weight)/countingUnit)))
	}
	return all
}

// wrongRows returns the rows that a model has not learned exactly once, and with their present label.
func (l *changingLog) wrongRows(r train.Result) []logRow {
	got := counts(r)
	return slices.DeleteFunc(slices.Clone(l.truth), func(row logRow) bool { return got[row.slot] == 2*row.label-1 })
}

// wantAll checks that a night has learned all rows, without a warning on any.
func (l *changingLog) wantAll(r train.Result) {
	l.t.Helper()
	if wrong := l.wrongRows(r); len(wrong) > 0 || warns(r, "rows") {
		l.t.Fatalf("the rows %v are not learned once; warnings: %q", wrong, r.Warnings)
	}
}

// wantScratch checks that a night ends as a run from scratch does.
func (l *changingLog) wantScratch(r train.Result) {
	l.t.Helper()
	cfg := l.cfg
	cfg.Dir = l.t.TempDir()
	whole := run(l.t, cfg)
	if whole.ModelSHA256 != r.ModelSHA256 || fmt.Sprint(whole.Periods) != fmt.Sprint(r.Periods) {
		l.t.Fatalf("a run from scratch differs; the periods are\n%v\nand\n%v", r.Periods, whole.Periods)
	}
}

// wantFailure checks that a night fails with some text.
func (l *changingLog) wantFailure(text string) {
	l.t.Helper()
	if _, err := train.Run(l.t.Context(), l.cfg); err == nil || !strings.Contains(err.Error(), text) {
		l.t.Fatalf("the night ends with %v, want %q", err, text)
	}
}

// olderNight runs a night with numerics 11.
func (l *changingLog) olderNight() {
	old := l.cfg
	old.Job = new(*old.Job)
	old.Job.Resume(11)
	run(l.t, old)
}

// appendDays runs a night after each of some new days, and returns their results by day.
func (l *changingLog) appendDays(first, last int) map[int]train.Result {
	all := map[int]train.Result{}
	for day := first; day <= last; day++ {
		l.add(l.newRows(day, 6))
		all[day] = run(l.t, l.cfg)
	}
	return all
}

func warns(r train.Result, text string) bool {
	return strings.Contains(strings.Join(r.Warnings, "\n"), text)
}

// wantCounted checks that a night's warning counts the rows that are wrong.
func (l *changingLog) wantCounted(r train.Result) {
	l.t.Helper()
	got, late, corrected, isWrong, isLate := counts(r), 0, 0, map[int]bool{}, map[int]bool{}
	for _, row := range l.wrongRows(r) {
		if isWrong[row.day] = true; got[row.slot] == 0 {
			isLate[row.day] = true
		}
	}
	for _, rows := range l.parts {
		for _, row := range rows {
			if isLate[row.day] && got[row.slot] == 0 {
				late++
			} else if isWrong[row.day] && !isLate[row.day] {
				corrected++
			}
		}
	}
	countsLate := warns(r, fmt.Sprintf("lacks %d late rows", late)) == (late > 0)
	countsCorrected := warns(r, fmt.Sprintf("among %d rows", corrected)) == (corrected > 0)
	if !countsLate || !countsCorrected || !warns(r, ".parquet") {
		l.t.Fatalf("%d rows are late, and %d in corrected days; warnings: %q", late, corrected, r.Warnings)
	}
}

// stopAtInvalidDay adds a day without valid rows, checks that the night fails, and follows its advice.
func (l *changingLog) stopAtInvalidDay(day int) {
	l.add(slices.Repeat([]logRow{{day, 0, -1}}, 6))
	_, err := train.Run(l.t.Context(), l.cfg)
	if !errors.As(err, new(*train.FatalError)) || !strings.Contains(err.Error(), dateOf(day)) {
		l.t.Fatalf("the night with an invalid day ends with %v", err)
	}
	l.periods().Exclude = append(l.periods().Exclude, dateOf(day))
}

// playMonth plays the nights of a month. A calm one has only changes that the kept nights can learn.
func (l *changingLog) playMonth(days int, isCalm bool) {
	const kept, retained = 3, 9
	before, corrections := run(l.t, l.cfg), map[int]int{}
	lastChange, invalidDay := 0, 0
	if l.periods().Rows <= 5 { // each day is a period
		invalidDay = 10 + l.random.IntN(days-10)
	}
	for day := 4; day <= days; day++ {
		if day == invalidDay {
			l.stopAtInvalidDay(day)
			continue
		}
		age, isQuiet := 1+l.random.IntN(kept), day-lastChange > kept
		if !isCalm && l.random.IntN(3) == 0 {
			age += kept
		}
		rows, changed := l.newRows(day, 5+l.random.IntN(3)), day-age
		switch kind := l.random.IntN(4); {
		case changed < 2, changed == invalidDay, isCalm && !isQuiet, kind > 1:
			changed = 0
		case kind == 0 && corrections[changed] < 5:
			l.correct(changed, corrections[changed])
			corrections[changed]++
			lastChange = day
		default:
			rows, lastChange = slices.Insert(rows, 2, l.newRows(changed, 1+l.random.IntN(2))...), day
		}
		l.add(rows)
		if !isCalm && l.random.IntN(3) == 0 {
			l.compact(l.random.IntN(2) == 0)
		}
		if !isCalm {
			l.expire(day - retained)
		}
		if l.random.IntN(4) == 0 && (changed == 0 || isCalm) { // it may finish, and would then have given the warnings
			stopAtAnEpoch(l.t, l.cfg)
		}
		l.t.Logf("day %d, with changes to day %d", day, changed)
		r := run(l.t, l.cfg)
		l.checkNight(before, r, changed, isQuiet && age <= kept)
		if before = r; isCalm && (changed > 0 || day == days) {
			l.wantScratch(r)
		}
	}
}

// checkNight checks that a row is wrong only if the model has kept what it had, and has said so.
func (l *changingLog) checkNight(before, r train.Result, changed int, isWithinKept bool) {
	was, got, isLeftOut := counts(before), counts(r), false
	for _, row := range l.wrongRows(r) {
		isNew := dateOf(row.day) >= lastDay(before)
		if got[row.slot] != was[row.slot] || isNew || row.day == changed && isWithinKept {
			l.t.Fatalf("the row %v counts %d, after %d the night before", row, got[row.slot], was[row.slot])
		}
		isLeftOut = isLeftOut || row.day == changed
	}
	if isLeftOut {
		l.wantCounted(r)
	} else if warns(r, "lacks") {
		l.t.Fatalf("nothing is left out, but the warnings are %q", r.Warnings)
	}
}

func lastDay(r train.Result) string { return r.Periods[len(r.Periods)-1].To }

var months = flag.Int("months", 0, "the number of months of a changing log to play")

func TestAMonthOfChangesIsLearnedOnceOrCounted(t *testing.T) {
	for seed := range uint64(cmp.Or(*months, longtest.Or(4, 16))) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			l := newChangingLog(t, seed, seed%2 == 0, []int{5, 5, 12}[seed%3])
			l.playMonth(longtest.Or(14, 31), seed%8 == 3 || seed%8 == 6)
		})
	}
}

func TestLateRowsAreLearnedNightAfterNight(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 5)
	l.appendDays(4, 7)
	for day := 8; day <= 12; day++ {
		l.add(append(l.newRows(day-2, 1), l.newRows(day, 6)...))
		if wrong := l.wrongRows(run(t, l.cfg)); len(wrong) > 0 {
			t.Fatalf("on day %d, the model lacks %v", day, wrong)
		}
	}
}

func TestAFirstNightStopsOnlyBeforeItsLastPeriod(t *testing.T) {
	t.Parallel()
	invalid := slices.Repeat([]logRow{{4, 0, -1}}, 6)
	l := newChangingLog(t, 1, true, 5)
	l.stopAtInvalidDay(4)
	l.wantAll(run(t, l.cfg))

	l = newChangingLog(t, 1, true, 5)
	l.add(invalid)
	for range 2 { // the second try resumes the first
		l.wantFailure("has no valid rows")
	}
	l.periods().Accept = []string{dateOf(4)}
	if r := run(t, l.cfg); lastDay(r) != dateOf(4) {
		t.Errorf("the accepted day is not learned: %v", r.Periods)
	}

	l = newChangingLog(t, 1, true, 5)
	l.add(append(invalid, l.newRows(5, 6)...))
	r := run(t, l.cfg)
	if want := dateOf(4) + ", has no valid rows"; !strings.Contains(strings.Join(r.Assessment.Warnings, "\n"), want) {
		t.Errorf("the warnings are %q, want %q", r.Assessment.Warnings, want)
	}
}

func TestAMissingCheckpointDoesNotMoveTheRestartPoint(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 5)
	l.must(os.RemoveAll(l.appendDays(4, 7)[5].Checkpoint))
	l.add(append(l.newRows(5, 2), l.newRows(8, 6)...))
	l.wantFailure("checkpoint.keep to 2")
	l.cfg.Job.Checkpoint.Keep = 2
	l.wantCounted(run(t, l.cfg))
}

func TestANightFailsIfItWouldPassOverAllNewRows(t *testing.T) {
	for want, play := range map[string]func(*changingLog){
		"6 new rows have no time": func(l *changingLog) {
			run(l.t, l.cfg)
			l.write("day=unknown/a.parquet", l.newRows(4, 6))
		},
		"misdated days": func(l *changingLog) {
			l.cfg.Job.Checkpoint.Keep = 1
			l.appendDays(60, 61)
			l.add(l.newRows(4, 6))
		},
		"repeat the command with --fork": func(l *changingLog) {
			l.olderNight()
			l.write("day="+dateOf(4)+"-07/a.parquet", l.newRows(4, 6))
		},
		"periods.wait leaves no rows": func(l *changingLog) {
			l.olderNight()
			l.cfg.Fork, l.cfg.Dir, l.periods().Wait = l.cfg.Dir, l.t.TempDir(), 1
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			l := newChangingLog(t, 1, true, 5)
			play(l)
			l.wantFailure(want)
		})
	}
}

func TestASmallLogContinuesAfterAPause(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 500)
	l.periods().Wait = 1
	if r := l.appendDays(10, 11)[11]; lastDay(r) != dateOf(10) {
		t.Errorf("the run ends with %s, and warns %q", lastDay(r), r.Warnings)
	}
}

func TestAJobThatWaitsLearnsOnlyCompleteDays(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 5)
	r := run(t, l.cfg)
	for day := 4; day <= 9; day++ {
		l.add(l.newRows(day, 6))
		l.correct(day-2, 0)
		r = run(t, l.cfg)
		if warns(r, "wait: 2") != (day == 5) || day > 5 && warns(r, "rows") {
			t.Fatalf("day %d has the warnings %q", day, r.Warnings)
		}
		if day == 5 {
			l.periods().Wait = 2
		}
	}
	l.wantScratch(r)
	if wrong := l.wrongRows(r); len(wrong) != 2*6 || wrong[0].day != 8 {
		t.Errorf("the model lacks %v, want the last two days", wrong)
	}
}

func TestARowInTheFarFutureDoesNotCloseADay(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, false, 10)
	l.add([]logRow{{30_000, slots - 1, 1}})
	if r := run(t, l.cfg); lastDay(r) != dateOf(3) || !warns(r, dateOf(30_000)) {
		t.Errorf("the run ends with %s, and warns %q", lastDay(r), r.Warnings)
	}
}

func TestANightDoesNotGoBackOverAnUnreadablePart(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 5)
	run(t, l.cfg)
	l.spoil(2)
	l.add(append(l.newRows(2, 2), l.newRows(4, 6)...))
	r := run(t, l.cfg)
	if l.wantCounted(r); len(l.wrongRows(r)) != 2 {
		t.Errorf("the model lacks %v, want the two late rows", l.wrongRows(r))
	}
}

func TestLateRowsThatOutliveTheirDaysAreNoChange(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, false, 5)
	l.add(slices.Concat(l.newRows(2, 1), l.newRows(3, 1), l.newRows(4, 6)))
	run(t, l.cfg)
	for day := 1; day <= 3; day++ {
		l.write(fmt.Sprintf("log-%03d.parquet", day), nil)
	}
	l.add(l.newRows(5, 6))
	l.wantAll(run(t, l.cfg))
}

func TestARunFromScratchNamesALostBeginning(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, true, 5)
	for since, want := range map[int]bool{0: true, 1: false} {
		l.periods().Since, l.cfg.Dir = dateOf(since), t.TempDir()
		if r := run(t, l.cfg); warns(r, "rows up to "+dateOf(since)+" are gone") != want {
			t.Errorf("since %s, the warnings are %q", dateOf(since), r.Warnings)
		}
	}
}

func TestALateRowDoesNotHideALostBeginning(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, false, 100)
	l.write("log-001.parquet", l.newRows(1, 1))
	l.add(l.newRows(4, 100))
	l.add(l.newRows(5, 6))
	l.periods().FitUntil = dateOf(1)
	for since, want := range map[string]bool{dateOf(1): true, dateOf(2): false, "": false} {
		l.periods().Since, l.cfg.Dir = since, t.TempDir()
		if r := run(t, l.cfg); warns(r, "starts from scratch") != want {
			t.Errorf("since %q, the warnings are %q", since, r.Warnings)
		}
	}
}

func TestAForkIsTheNextNight(t *testing.T) {
	t.Parallel()
	for version, wantCount := range map[int]int{11: 2, 12: 1} {
		l := newChangingLog(t, 1, true, 5)
		l.cfg.Job.Resume(version)
		run(t, l.cfg)
		l.cfg.Fork, l.cfg.Dir = l.cfg.Dir, t.TempDir()
		l.cfg.Job.Seed, l.periods().Rows = 7, 6
		for day := 4; day <= 5; day++ {
			l.add(l.newRows(day, 6))
			r := run(t, l.cfg)
			if got := counts(r)[0] * (2*l.truth[0].label - 1); got != wantCount || len(r.Periods) != day {
				t.Fatalf("numerics %d: a row is learned %d times, in %d periods", version, got, len(r.Periods))
			}
			if version > 11 {
				l.wantAll(r)
			}
		}
	}
}

func TestAnOlderRunNamesTheForkThatLearnsCompactedDays(t *testing.T) {
	t.Parallel()
	l := newChangingLog(t, 1, false, 5)
	l.olderNight()
	l.add(l.newRows(4, 6))
	l.compact(false)
	l.wantFailure("--fork")
	l.cfg.Fork, l.cfg.Dir = filepath.Join(l.cfg.Dir, "checkpoints"), t.TempDir()
	l.wantAll(run(t, l.cfg))
	l.add(l.newRows(5, 6))
	l.compact(true)
	l.wantAll(run(t, l.cfg))
}

func TestNewDaysAreLearnedAfterRareChanges(t *testing.T) {
	fork := func(l *changingLog) { l.cfg.Fork, l.cfg.Dir = l.cfg.Dir, l.t.TempDir() }
	night := func(l *changingLog) { run(l.t, l.cfg) }
	for name, c := range map[string]struct {
		play    func(*changingLog)
		lacks   int
		warning string
	}{
		"a misdated row is deleted": {func(l *changingLog) {
			l.add([]logRow{{60, slots - 1, 1}})
			night(l)
			l.write("day="+dateOf(60)+"/log-004.parquet", nil)
		}, 0, dateOf(60)},
		"an expired day gets rows": {func(l *changingLog) {
			night(l)
			l.expire(2)
			l.add(l.newRows(3, 1))
			night(l)
			l.add(l.newRows(2, 2))
		}, 2, "lacks 2 late rows"},
		"a day in the middle is deleted": {func(l *changingLog) {
			night(l)
			l.write("day="+dateOf(2)+"/log-002.parquet", nil)
		}, 0, "the model keeps them"},
		"the last period is unreadable, and grows": {func(l *changingLog) {
			night(l)
			l.spoil(3)
			l.add(l.newRows(3, 2))
		}, 2, "lacks 2 late rows"},
		"an unselected part is unreadable": {func(l *changingLog) {
			l.cfg.Job.Data.(*dataset.CSV).Where = fmt.Sprintf("day=%s,%s,%s", dateOf(1), dateOf(3), dateOf(4))
			l.spoil(2)
			night(l)
		}, 6, ""},
		"an older run with an unreadable part is forked": {func(l *changingLog) {
			l.olderNight()
			l.spoil(2)
			fork(l)
		}, 0, ""},
		"a first night excludes an unreadable part": {func(l *changingLog) {
			l.periods().Exclude = []string{dateOf(2)}
			l.spoil(2)
		}, 6, ""},
		"a first night excludes its first period": {func(l *changingLog) {
			l.periods().Exclude = []string{dateOf(1)} // the categories are still fitted to it
		}, 0, ""},
		"a day is corrected beside a misdated row": {func(l *changingLog) {
			l.add([]logRow{{60, slots - 1, 1}})
			night(l)
			l.correct(2, 0)
		}, 0, ""},
		"a part has no bytes": {func(l *changingLog) {
			night(l)
			logPart{"day=" + dateOf(5) + "/a.parquet", nil}.writeTo(l.t, l.cfg.Data.Dir)
		}, 0, "a.parquet"},
		"most rows of all days are deleted": {func(l *changingLog) {
			night(l)
			for name, rows := range l.parts {
				l.write(name, rows[:2])
			}
		}, 0, "most rows of"},
		"a day from before a fork is corrected": {func(l *changingLog) {
			l.olderNight()
			fork(l)
			night(l)
			l.correct(2, 0)
		}, 1, "cannot be compared"},
		"a fork selects other rows of a compacted table": {func(l *changingLog) {
			night(l)
			l.compact(false)
			var later []string
			for slot := 6; slot < slots; slot++ {
				later = append(later, fmt.Sprintf("s%03d", slot))
			}
			l.cfg.Job.Data.(*dataset.CSV).Where = "slot=" + strings.Join(later, ",")
			fork(l)
		}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newChangingLog(t, 1, true, 5)
			c.play(l)
			l.add(l.newRows(4, 6))
			r := run(t, l.cfg)
			if len(l.wrongRows(r)) != c.lacks || !warns(r, c.warning) || c.warning == "" && warns(r, "lacks") {
				t.Errorf("the model lacks %v, and the warnings are %q", l.wrongRows(r), r.Warnings)
			}
		})
	}
}
