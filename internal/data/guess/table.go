// Package guess infers the task from data that comes without a job: the targets, features and split of a table, the input and target
// of NumPy arrays, and suitable sizes of images and texts. It also recognizes the kinds of data for which it cannot infer a task.
package guess

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// Task is the likely task for a table.
type Task struct {
	Columns []string // name and type of each column, for the user
	Notes   []string // assumptions for the user to check

	Targets    []string
	Loss       string            // "class" or "number" if the model has one output; "" leaves that to the reader
	Losses     map[string]string // the same for each target, if each needs an output of its own
	MultiLabel string            // separator of the labels, if the target has several in a row

	NonNegative []string // regression targets without a negative value
	Normalize   string   // of the numeric features; "" if there are none

	Texts       []string // columns of free text
	TextOptions text.Options
	OnlyText    bool // one text column is the only feature

	Markers   []tabular.NAValue // numbers that mark missing values
	Indicator bool              // a feature has such markers, which may tell something
	DateOrder string            // as in Known

	Impute bool      // some features have missing values
	Ignore []string  // columns that leak a target
	Images []string  // the image column, if any
	Size   ImageSize // of its images

	Categories []string // columns that identify a time series or have a few IDs, and would be read as quantities

	IDs        []string // columns whose values get an embedding
	NumericIDs []string // those of them that may be quantities, and also stay numeric
	IDBins     int      // the number of rows in that embedding
	Log1p      []string // numeric features with a long tail; only in a table with many IDs
	HasManyIDs bool     // a table with periods has IDs, besides the categories that it treats as IDs

	IDLists []tabular.IDListColumn // columns whose values are lists of IDs

	Trends []string            // features that hold times, as dates or numbers
	Cycles map[string][]string // the cycles that each column of dates covers, if any

	SplitByTime, SplitByGroup string // at most one is set

	SampleWeight string // the column of the sample weights, if any
}

// evidence holds the evidence about a table and the guess that is made from it.
type evidence struct {
	tabular.Table
	Task
	surveys []column.Survey
	sample  []int     // runs of consecutive rows from the whole table, in file order
	words   []float64 // mean number of words in the first fields of each column
	used    []bool    // whether each column is a target, a copy of one, a text, an image or only an ID

	hasSeries  bool // some integer columns identify time series
	takesDates bool // the model can use dates

	input       string // as in Known
	task        string // likewise
	randomSplit bool   // likewise
	isFrame     bool   // likewise

	periods []string // as in Known

	growth   float64 // how many times as many rows as the records the whole table has; at least 1
	isSample bool    // the records are a sample of a table that is read in place

	nested         map[int]bool // the features that are vectors or objects; nil until the targets are known
	integerClasses map[int]bool // the targets whose integers are classes
}

// The tasks that a user can ask for if the type of a target is ambiguous, as that of a few integers is.
const (
	Classification = "classification"
	Regression     = "regression"
)

// Known is what the caller knows or assumes about a table.
type Known struct {
	Header bool   // it was opened with a header row
	Target string // one column, or several separated by commas; guessed if empty
	IDs    string // columns of IDs that are features besides those that are guessed, separated by commas
	Input  string // "text", "pair" (of a reranker) or "image" if the model takes nothing else
	Task   string // Classification or Regression; any other value leaves that to the targets

	DateOrder string // "day" or "month", whichever comes first in dates such as 1/2/2024; detected if empty
	NAValues  string // as in dataset.Hints

	Rows        int  // of the whole table, if the records are only a sample of it
	RandomSplit bool // the rows can be split neither by time nor by group
	Frame       bool // as in dataset.Hints

	Periods []string // the columns by whose time the table is learned in periods, if it is
}

func (l *evidence) look(ctx context.Context) (err error) {
	if l.surveys, err = l.SurveyAll(ctx, l.Train); err == nil {
		err = l.FindCodes(ctx, l.surveys)
	}
	if err != nil {
		return err
	}
	const run, runs = 1 << 10, 64
	for i, row := range l.Train {
		if i/run%(1+len(l.Train)/(run*runs)) == 0 {
			l.sample = append(l.sample, row)
		}
	}
	l.words, l.used = make([]float64, len(l.Header)), make([]bool, len(l.Header))
	some := l.Train[:min(len(l.Train), 200)]
	paths := make([]column.Survey, len(l.Header))
	err = l.Each(ctx, some, func(row int, fields [][]byte) error {
		for i := range l.words {
			l.words[i] += float64(countWords(fields[i]))
			paths[i].Exact = true
			if l.surveys[i].Kind() == column.Number && imagefile.IsPath(string(column.Trim(fields[i]))) {
				paths[i].Add(row, fields[i])
			}
		}
		return nil
	})
	for i, s := range paths {
		l.used[i] = l.IsRowIndex(i, &l.surveys[i])
		l.words[i] /= float64(max(1, len(some)))
		if s.Rows > 0 { // 0001.png is not a number with a unit
			l.surveys[i], l.surveys[i].Many = s, true
		}
	}
	return err
}

// countWords counts the words of a field. In languages that are written without spaces, three characters count as a word.
func countWords(field []byte) int {
	c := text.NewCounter(text.Options{Split: " "})
	c.Add(string(field))
	return c.Stats().Words + c.Stats().Dense/3
}

// distinct returns the distinct values of a column in the sample.
func (l *evidence) distinct(ctx context.Context, i int) (map[string]bool, error) {
	values := map[string]bool{}
	return values, l.EachOf(ctx, l.sample, []int{i}, func(_ int, fields [][]byte) error {
		values[string(column.Trim(fields[i]))] = true
		return nil
	})
}

func (l *evidence) note(format string, args ...any) {
	l.Notes = append(l.Notes, fmt.Sprintf(format, args...))
}

func (l *evidence) guess(ctx context.Context, path string, known Known) error {
	targets, err := l.findTargets(known.Target)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := l.guessMarkers(ctx, targets, known.NAValues); err != nil {
		return err
	}
	for i, name := range l.Header {
		l.Columns = append(l.Columns, fmt.Sprintf("%s: %s", tabular.ShownName(name), l.describe(i)))
	}
	for _, at := range targets {
		l.Targets, l.used[at] = append(l.Targets, l.Header[at]), true
	}
	if err := l.guessNested(ctx); err != nil {
		return err
	}
	if err := l.checkDates(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	l.guessWeights()
	if l.isFrame {
		l.keepStrings()
	} else if err := l.guessRoles(ctx, targets); err != nil {
		return err
	}
	if err := l.guessIDs(ctx, known.IDs, targets); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	l.guessCodes()
	l.guessFeatures()
	l.guessLongTails()
	if err := l.guessTimeFeatures(ctx); err != nil {
		return err
	}
	l.dropTimeOfPeriods()
	if err := l.groupPairs(ctx); err != nil {
		return err
	}
	if err := l.guessIntegerClasses(ctx, targets); err != nil {
		return err
	}
	l.guessLosses(targets)
	l.guessRanges(targets)
	if l.isFrame {
		return nil
	}
	return l.clues(targets).check(path)
}

// guessRoles finds the columns that leak a target, name images, or order the rows by time.
func (l *evidence) guessRoles(ctx context.Context, targets []int) error {
	for _, at := range targets {
		if err := l.ignoreLeaks(ctx, at); err != nil {
			return err
		}
	}
	l.guessImages()
	return l.guessTime(ctx)
}

// findTargets returns the columns that target names, alone or in a comma-separated list. If target is empty, it guesses one.
func (l *evidence) findTargets(target string) (all []int, err error) {
	if target == "" {
		at := l.probableTarget()
		if at < 0 {
			return nil, fmt.Errorf("%w (specify one of %s)", ErrNoTarget, diag.List(l.Header))
		}
		l.note("Column %s is assumed to be the target", l.Header[at])
		return []int{at}, nil
	}
	return l.columnsNamed("target", target)
}

// guessLosses finds several labels in one target, and decides which targets are classes if the reader would not infer
// that, or if the job needs to know it.
func (l *evidence) guessLosses(targets []int) {
	losses := map[string]string{}
	for _, i := range targets {
		name := l.Header[i]
		switch sep := labelSeparator(&l.surveys[i]); {
		case sep != "" && len(targets) == 1:
			l.MultiLabel = sep
			if sep == tabular.MultiHot {
				l.note("Column %s holds multi-hot vectors, so the labels are named by their positions: 0, 1 and so on", name)
			}
		case sep != "":
			l.note("Column %s appears to contain multiple labels per row; because there are other targets, each combination is treated as one class", name)
		}
		losses[name] = "number"
		if l.task == Classification || l.isCategoricalOrBinary(i) {
			losses[name] = "class"
		}
	}
	switch anyClasses := slices.Contains(slices.Collect(maps.Values(losses)), "class"); {
	case l.task == Regression:
		l.Loss = "number"
	case len(targets) > 1 && anyClasses:
		l.Losses = losses
	case l.task == Classification:
		l.Loss = "class"
	case l.OnlyText && !l.hasClasses(targets[0]):
		l.Loss = "number"
	}
}

// isCategoricalOrBinary reports whether one of several targets has classes. Other integers are numbers there.
func (l *evidence) isCategoricalOrBinary(i int) bool {
	s := &l.surveys[i]
	stats := s.Stats(false)
	return s.Kind() != column.Number || s.Parts(false).N == 0 && stats.High-stats.Low == 1
}

// multiHot matches a vector of zeros and ones, which a survey may have truncated.
var multiHot = regexp.MustCompile(`^\[\s*([01](\.0*)?([,\s]+|\]$|$)){2,}\]?$`)

// labelSeparator returns the separator of a column whose fields combine a few labels in many ways or are lists, or else "".
func labelSeparator(s *column.Survey) string {
	vectors := multiHot.MatchString(s.Others.Field)
	for value := range s.Names() {
		vectors = vectors && multiHot.MatchString(value)
	}
	if vectors {
		return tabular.MultiHot
	}
	for _, sep := range []string{";", "|", ","} {
		labels, lists := map[string]bool{}, 0
		for value := range s.Names() {
			parts, err := tabular.SplitLabels([]byte(value), sep)
			if err != nil || strings.HasPrefix(value, "[") && json.Valid([]byte(value)) {
				lists++ // the reader reports a list that is not JSON
			}
			for _, label := range parts {
				labels[string(label)] = true
			}
		}
		if n := len(s.Names()); n > 0 && (lists == n || len(labels) < n) {
			return sep
		}
	}
	return ""
}

// guessFeatures decides how the columns without another role are read. The reader reports those that it cannot use, unless a text
// is the only feature.
func (l *evidence) guessFeatures() {
	var texts, others []int
	for i, name := range l.Header {
		s := &l.surveys[i]
		switch {
		case l.used[i]:
			continue
		case audioFile.MatchString(s.Others.Field):
			l.note("Column %s contains audio, which dlnode cannot read", name)
		case l.isFreeText(i):
			texts, l.Texts, l.used[i] = append(texts, i), append(l.Texts, name), true
			continue
		case s.Kind() == column.Date:
			l.takesDates = true
		}
		others = append(others, i)
		l.Impute = l.Impute || s.Missing.N > 0 && s.Missing.N < s.Rows
	}
	if k := slices.IndexFunc(others, l.hasShortTexts); k >= 0 && texts == nil && l.takesTexts() {
		texts, l.Texts, l.used[others[k]] = []int{others[k]}, []string{l.Header[others[k]]}, true
		others = slices.Delete(others, k, k+1)
	}
	l.TextOptions = Texts(len(texts)*len(l.Train), func(k int) string {
		fields, err := l.Fields(l.Train[k%len(l.Train)], nil)
		if err != nil {
			return "" // reported when the data is loaded
		}
		return string(fields[texts[k/len(l.Train)]])
	})
	l.selectInput(texts, others)
}

// selectInput selects the features for a model that takes only images or only texts, given the columns of texts and the other
// candidates. Two columns of texts are a pair. Of more, a model gets the longest texts, and a reranker gets a query before them.
func (l *evidence) selectInput(texts, others []int) {
	why, unused := "the model takes only "+l.input+"s", slices.Concat(texts, others)
	shorter := func(a, b int) int { return cmp.Compare(l.words[a], l.words[b]) }
	alone := len(texts) == 1 && l.Images == nil && !l.hasIDs() && !slices.ContainsFunc(others, l.isFeature)
	switch {
	case l.input == "image" && l.Images != nil:
		l.Texts = nil
		l.ignore(unused)
	case l.takesTexts() && l.Images == nil && (len(texts) == 2 || len(texts) > 2 && l.input == "pair"):
		first := max(0, slices.IndexFunc(texts, func(i int) bool { return l.input == "pair" && queryColumn.MatchString(plainName(l.Header[i])) }))
		pair := []int{texts[first], slices.MaxFunc(slices.Concat(texts[:first], texts[first+1:]), shorter)}
		l.Texts, why = []string{l.Header[pair[0]], l.Header[pair[1]]}, "the model takes only a pair of texts"
		unused = slices.DeleteFunc(unused, func(i int) bool { return slices.Contains(pair, i) })
		l.ignore(unused)
	case len(l.Targets) == 1 && !l.isFrame && (alone || l.takesTexts() && len(texts) > 0):
		longest := slices.MaxFunc(texts, shorter)
		unused = slices.DeleteFunc(unused, func(i int) bool { return i == longest })
		l.OnlyText, l.Texts, why = true, []string{l.Header[longest]}, "the model takes only one text"
		if alone {
			why = "it holds IDs, dates or a constant"
		}
	default:
		return
	}
	for _, i := range unused {
		l.note("Column %s is not used as a feature: %s", tabular.ShownName(l.Header[i]), why)
	}
}

// queryColumn matches the plain names of columns that a reranker reads first.
var queryColumn = regexp.MustCompile(`^(query|question)(text)?$`)

// ignore excludes all numeric, categorical and date features, which are in the given columns.
func (l *evidence) ignore(columns []int) {
	l.Impute, l.takesDates = false, false
	for _, i := range columns {
		if name := l.Header[i]; name != l.SplitByTime && name != l.SplitByGroup {
			l.Ignore = append(l.Ignore, name)
		}
	}
}

// isFeature reports whether a column has numbers or categories that are not IDs.
func (l *evidence) isFeature(i int) bool {
	isSeries := l.hasSeries && slices.Contains(l.Categories, l.Header[i])
	return isSeries || l.hasValues(i) && !tabular.IsID(l.Header[i]) && l.Header[i] != l.SplitByGroup
}

// timeColumn matches the plain names of columns that give the time of a row, even if their values are not complete dates.
var timeColumn = regexp.MustCompile(`^(date|timestamp|year|quarter|month|week|period)$`)

// clues returns what the recognizers of unsupported data need to know about the table.
func (l *evidence) clues(targets []int) *clues {
	c := &clues{series: l.IDs == nil || l.hasSeries}
	features := len(l.Texts)+len(l.Images) > 0 || l.hasIDs()
	for i, name := range l.Header {
		s := &l.surveys[i]
		if slices.Contains(targets, i) {
			c.imageTarget = c.imageTarget || s.Kind() == column.Text && imagefile.IsPath(s.Others.Field)
			c.series = c.series && s.Kind() == column.Number
			c.structured = c.structured || slices.ContainsFunc(slices.AppendSeq([]string{s.Others.Field}, maps.Keys(s.Names())), schema.IsStructured)
			continue
		}
		c.series = c.series && (s.Kind() == column.Date || timeColumn.MatchString(plainName(name)) || tabular.IsID(name) && s.Kind() == column.Number)
		features = features || !l.used[i] && l.isFeature(i)
		if s.Kind() == column.Text && !tabular.IsID(name) {
			c.names = append(c.names, s.Others.Field)
		}
	}
	if features {
		c.names = nil
	}
	return c
}

// guessImages selects the first column of image paths whose first image can be read. For an image model, file names without an
// extension will do if there are no others.
func (l *evidence) guessImages() {
	var paths, bare []int
	for i := range l.Header {
		lacks := func(row int) bool { return !l.HasImage("", row, i) }
		switch {
		case l.used[i]:
		case imagefile.IsPath(l.surveys[i].Others.Field):
			paths = append(paths, i)
		case l.input == "image" && !slices.ContainsFunc(l.Train[:min(len(l.Train), minIDs)], lacks):
			bare = append(bare, i)
		}
	}
	for _, i := range append(paths, bare...) {
		name := l.Header[i]
		read := func(row int) ([]byte, error) {
			fields, err := l.Fields(l.Train[row], nil)
			if err != nil {
				return nil, err
			}
			return imagefile.Read(l.ImageDir("", l.Train[row]), fields[i])
		}
		if _, err := read(0); err != nil {
			l.note("Column %s contains image paths, but the first image cannot be read: %v", name, err)
			continue
		}
		l.Images, l.Size, l.Columns[i] = []string{name}, Images(len(l.Train), read), tabular.ShownName(name)+": image paths"
		l.used[i] = true
		if slices.Contains(bare, i) {
			l.note("Column %s is assumed to name the image files", name)
		}
		return
	}
}

// hasTexts reports whether a column contains free text.
func (l *evidence) hasTexts(i int) bool {
	if l.nested[i] {
		return false
	}
	s := &l.surveys[i]
	return s.Kind() == column.Text || s.Kind() == column.Name && l.words[i] >= sentence && 2*len(s.Names()) > s.Rows
}

// takesTexts reports whether the model takes only texts.
func (l *evidence) takesTexts() bool { return l.input == "text" || l.input == "pair" }

// hasShortTexts reports whether a column that is not an ID has words that rarely repeat. It will do for a text model that finds no others.
func (l *evidence) hasShortTexts(i int) bool {
	s := &l.surveys[i]
	words := s.Kind() == column.Text || s.Kind() == column.Name && 2*len(s.Names()) > s.Rows
	return words && !tabular.IsID(l.Header[i]) && !imagefile.IsPath(s.Others.Field) && !audioFile.MatchString(s.Others.Field)
}

// repeatsTexts reports whether a column of values that repeat is an input of a text model, such as the query of several passages.
func (l *evidence) repeatsTexts(i int) bool {
	s := &l.surveys[i]
	return s.Kind() == column.Name && len(s.Names()) > 1 && (l.input == "pair" || l.input == "text" && l.words[i] >= sentence)
}

// hasValues reports whether a column could be a feature or a target.
func (l *evidence) hasValues(i int) bool {
	s := &l.surveys[i]
	switch s.Kind() {
	case column.Number:
		stats := s.Stats(false)
		return stats.Low < stats.High
	case column.Truth, column.Name:
		return len(s.Names())+s.Numbers() > 1 && !l.hasTexts(i)
	}
	return l.nested[i]
}

// hasClasses reports whether a target holds categories or a few integers, such as star ratings.
func (l *evidence) hasClasses(i int) bool {
	return l.Type(i).Categorical || l.surveys[i].Kind() != column.Number || l.integerClasses[i]
}

// describe returns the type of a column, for the user.
func (l *evidence) describe(i int) string {
	s, text := &l.surveys[i], ""
	kind := s.Kind()
	if l.hasTexts(i) {
		kind = column.Text
	}
	switch kind {
	case column.Nothing:
		return "empty"
	case column.Number:
		text = "numeric"
		if l.Type(i).Categorical {
			text = "categorical"
		}
	case column.Truth:
		text = "boolean"
	case column.Name:
		text = "categorical"
		if s.Numbers()+s.Endless.N == 0 { // otherwise some, such as 1st, look like numbers, and were not counted
			text = fmt.Sprintf("%d categories", len(s.Names()))
		}
	case column.Date:
		text = "dates"
	case column.Text:
		text = "text"
		if imagefile.IsPath(s.Others.Field) {
			text = fmt.Sprintf("image paths (set %s to load the images)", advice.Set("pictures", l.Header[i:i+1]))
		}
	}
	missing := s.Missing.N
	if kind == column.Name && l.Type(i).HasNulls && missing > s.Blank.N { // NA is one of the categories
		text, missing = "categorical", s.Blank.N
	}
	if missing > 0 {
		text += fmt.Sprintf(", %d missing", missing)
	}
	return text
}

// probableTarget returns the column with a common target name, or else the last possible target that most rows have a value for,
// or else -1.
func (l *evidence) probableTarget() int {
	for _, usual := range usualTargets {
		for i, name := range l.Header {
			if plainName(name) == plainName(usual) && (l.hasValues(i) || labelSeparator(&l.surveys[i]) != "") {
				return i
			}
		}
	}
	for i := len(l.Header) - 1; i >= 0; i-- {
		s := &l.surveys[i]
		if 2*s.Missing.N <= s.Rows && l.hasValues(i) && !tabular.IsID(l.Header[i]) && !l.namesWeights(i) {
			return i
		}
	}
	return -1
}

// Table guesses the task for the table at path. It fails if known.Header is probably wrong. If the table has columns
// of the type known.Input, they are the only features.
func Table(ctx context.Context, t *source.Records, path string, known Known) (*Task, error) {
	l := &evidence{Table: tabular.Table{Records: t}, input: known.Input, task: known.Task, randomSplit: known.RandomSplit}
	l.isSample, l.periods, l.isFrame = known.Rows > 0, known.Periods, known.Frame
	l.DateOrder = known.DateOrder
	defer func() { t.Clean, t.CleanNumbers = nil, nil }() // guessMarkers sets them
	l.growth = max(1, float64(known.Rows)/float64(len(t.Train)))
	if err := l.look(ctx); err != nil {
		return nil, err
	}
	first := l.Header
	if !known.Header {
		fields, err := l.Fields(0, nil)
		if err != nil {
			return nil, err
		}
		first = nil
		for _, f := range fields {
			first = append(first, string(f))
		}
	}
	if isSample(first, l.surveys) == known.Header {
		return nil, errHeader
	}
	return &l.Task, l.guess(ctx, path, known)
}

// ErrNoTarget is matched by the error for a table in which no column looks like a target.
var ErrNoTarget = errors.New("cannot guess the target column")

// errHeader is returned if the first row was read as a header but is a sample, or the reverse.
var errHeader = errors.New("the first row is a sample, not a header (set header: false)")

// isSample reports whether the first row of a table resembles the other rows, and so is not a header: it has a number in each
// numeric column and a known category in each categorical column. Consecutive numbers, such as years, may be column names.
func isSample(first []string, surveys []column.Survey) bool {
	alike, counts, last := 0, 0, 0.0
	for i := range surveys {
		s, b := &surveys[i], column.Trim([]byte(first[i]))
		n, number := column.Parse(b)
		switch s.Kind() {
		case column.Number:
			if !number && !column.IsMissing(b) {
				return false
			}
		case column.Name, column.Truth:
			if s.Names()[string(b)] == nil && !number {
				return false
			}
		case column.Date:
			if _, _, ok := column.ParseDate(b, column.AnyOrder); !ok {
				return false
			}
		default: // empty, or free text
			continue
		}
		alike++
		if v := n.Value(false); number && (counts == 0 || v == last+1) {
			counts, last = counts+1, v
		}
	}
	return alike > 0 && (counts < alike || alike == 1)
}

// A column whose values rarely repeat is a text if they have at least phrase words on average. In a small table, in which any
// category is rare, they need sentence words.
const (
	sentence = 6
	phrase   = 2
)

// usualTargets are common names of target columns, the most likely first.
var usualTargets = []string{
	"target", "label", "labels", "y", "outcome", "survived", "species", "diagnosis", "churn", "exited", "attrition", "default",
	"fraud", "is fraud", "sale price", "price", "median house value", "med house val", "medv", "mpg", "sentiment", "class", "category",
	"quality", "income", "charges", "salary", "count", "cnt", "click", "clicked", "rating",
}

// plainName returns a name in lower case, without spaces and separators.
func plainName(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "", ".", "").Replace(name))
}
