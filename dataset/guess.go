package dataset

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	slashpath "path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/picture"
	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Guess is what a file or folder seems to hold.
type Guess struct {
	Spec    Spec     // reads it
	Notes   []string // what was guessed and may be wrong, for the user to check
	Columns []string // of a table: the name of each column and what it holds
	// Photos is the number of pictures that are larger than needed. The size in Spec is then a usual one; another makes
	// training faster or the model better. 0 for other data.
	Photos int
}

// Hints are what is known of data that GuessSpec looks at.
type Hints struct {
	Target   string // column of a table, or array, to predict; "" stands for the one that it probably is
	Encoding string // of texts and tables that are not in Unicode; "" finds it out
}

// GuessSpec looks at a folder, an archive, a table or arrays, and returns a spec that reads it.
func GuessSpec(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	var g *Guess
	var err error
	if table := onlyTable(env.at(path)); table != "" {
		path = filepath.Join(path, table)
	}
	if isArrays(env.at(path)) {
		g, err = guessArrays(ctx, path, known.Target, env)
	} else if info, statErr := os.Stat(env.at(path)); isTable(path) || statErr == nil && info.Mode().IsRegular() && !isArchive(path) {
		if g, err = guessTable(ctx, path, known, env); known.Target == "" && ctx.Err() == nil && isProse(path, g) {
			g, err = guessCorpus(path), nil
		}
	} else {
		g, err = guessFolder(ctx, path, env)
	}
	if err != nil {
		return nil, fmt.Errorf("dataset: %w", err)
	}
	if known.Encoding != "" && !setEncoding(g.Spec, known.Encoding) {
		return nil, fmt.Errorf("dataset: encoding: %s has no texts", path)
	}
	return g, nil
}

// setEncoding sets the encoding in the spec of texts or a table, and reports whether it is one.
func setEncoding(s Spec, name string) bool {
	switch s := s.(type) {
	case *TextFolder:
		s.Encoding = name
	case *Corpus:
		s.Encoding = name
	case *CSV:
		s.Encoding = name
	case *TextCSV:
		s.Encoding = name
	default:
		return false
	}
	return true
}

// onlyTable returns the name of the table in a folder that is no data set by itself: it has one table, and no folders for classes.
func onlyTable(dir string) (name string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "" // it is a file, or whoever reads it will report the error
	}
	tables, folders := 0, 0
	for _, e := range entries {
		switch {
		case strings.HasPrefix(e.Name(), "."):
		case e.IsDir():
			folders++
		case isTable(e.Name()):
			tables, name = tables+1, e.Name()
		}
	}
	if tables != 1 || folders > 1 {
		return ""
	}
	return name
}

// wantsSamples returns an error if a folder is empty or has more tables than pictures and texts, such as train.csv and test.csv with a
// description. It names one of the tables: that to train on, if one is called so.
func wantsSamples(dir string, files []archive.Member, samples int) error {
	if len(files) == 0 {
		return fmt.Errorf("%s has no files", dir)
	}
	var tables []string
	example := 0
	for _, f := range files {
		if isTable(f.Name) {
			if roleIn(f.Name) == trainRole {
				example = len(tables)
			}
			tables = append(tables, f.Name)
		}
	}
	if len(tables) <= samples || isArchive(dir) {
		return nil
	}
	return fmt.Errorf("%s has tables: name the one to learn from, such as %s", dir, filepath.Join(dir, tables[example]))
}

func isArchive(path string) bool {
	path = strings.ToLower(path)
	return slices.ContainsFunc([]string{".zip", ".tar", ".tar.gz", ".tgz"}, func(ext string) bool { return strings.HasSuffix(path, ext) })
}

const (
	guessedTestSplit = 0.2    // share of the samples to test with, if the data have no such part
	guessedWords     = 10_000 // the most frequent ones, which texts are read by
	guessedLength    = 250    // words of a text
	guessedSequence  = 64     // characters that a language model sees at once
)

func guessFolder(ctx context.Context, path string, env Env) (_ *Guess, err error) {
	src, err := archive.Open(env.at(path))
	if err != nil {
		return nil, err
	}
	defer src.Close() // only read from
	src.Tidy = true
	cache, err := env.cache()
	if err != nil {
		return nil, err
	}
	files, err := src.List(ctx, filepath.Join(cache, "decoded"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, files.Close()) }()
	pictures, noPictures := pictureFiles.samples(ctx, files, env.Numerics)
	texts, noTexts := textFiles.samples(ctx, files, env.Numerics)
	if err := wantsSamples(path, files.Members, len(pictures)+len(texts)); err != nil {
		return nil, err
	}
	if noPictures != nil && noTexts != nil {
		return nil, errors.Join(noPictures, noTexts)
	}
	if len(texts) > len(pictures) && inOneFolder(texts) {
		return guessCorpus(path), nil
	}
	if len(texts) > len(pictures) {
		spec := newTextFolder()
		spec.Path = path
		spec.TestSplit = guessedTestSplit
		spec.NumWords, spec.MaxLen = guessedWords, guessedLength
		return &Guess{Spec: &spec}, nil
	}
	side, gray := usualPicture(len(pictures), func(i int) ([]byte, error) { return files.Read(pictures[i], maxImageFile) })
	g := &Guess{}
	if side > smallPicture {
		g.Photos, side = len(pictures), photoSize
	}
	spec := newImageFolder(side, side)
	spec.Path = path
	if gray {
		spec.Color = "gray"
	}
	spec.TestSplit = guessedTestSplit
	g.Spec = &spec
	return g, nil
}

// guessCorpus returns the guess for texts without classes: a language model learns to continue them.
func guessCorpus(path string) *Guess {
	spec := newCorpus()
	spec.Path, spec.SequenceLength = path, guessedSequence
	return &Guess{Spec: spec}
}

// inOneFolder reports whether there are no folders that could be classes.
func inOneFolder(files []archive.Member) bool {
	return !slices.ContainsFunc(files, func(m archive.Member) bool { return slashpath.Dir(m.Name) != slashpath.Dir(files[0].Name) })
}

// isProse reports whether a file is called like a text, and the guess for it as a table has no two columns.
func isProse(path string, table *Guess) bool {
	return slices.Contains(corpusExtensions, strings.ToLower(filepath.Ext(path))) && (table == nil || len(table.Columns) < 2)
}

const (
	lookedAt     = 50  // pictures whose size is read
	smallPicture = 64  // pixels of a side, up to which pictures keep their size
	photoSize    = 128 // pixels of a side of larger ones: enough for most classes, and quick on CPUs
)

// usualPicture returns the longer side of most of n pictures, at least 8, and whether all are gray.
func usualPicture(n int, read func(i int) ([]byte, error)) (side int, gray bool) {
	var sides []int
	grays := 0
	for i := range min(lookedAt, n) {
		file, err := read(i * n / min(lookedAt, n))
		if err != nil {
			continue // reading the data reports it
		}
		w, h, gray, err := picture.Size(file)
		if err != nil {
			continue // likewise
		}
		sides = append(sides, max(w, h))
		if gray {
			grays++
		}
	}
	if len(sides) == 0 {
		return photoSize, false
	}
	slices.Sort(sides)
	return max(sides[len(sides)/2], 8), grays == len(sides)
}

// usualTargets are names of columns that are usually predicted, the surest first.
var usualTargets = []string{
	"target", "label", "labels", "y", "outcome", "survived", "species", "diagnosis", "churn", "exited", "attrition", "default",
	"fraud", "is fraud", "sale price", "price", "median house value", "med house val", "medv", "mpg", "sentiment", "class", "category",
	"quality", "income", "charges", "salary", "count", "cnt",
}

// plainName returns a name without blanks, signs and case.
func plainName(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "", ".", "").Replace(name))
}

// guessTable tries the usual form of a table first: without a header, columns are called 1, 2, 3, …
func guessTable(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	rows := tableDefaults()
	rows.Path, rows.Encoding = path, known.Encoding
	var first error
	for _, delimiter := range []string{rows.Delimiter, reader.Blank} {
		for _, header := range []bool{true, false} {
			rows.Delimiter, rows.Header = delimiter, header
			g, err := guessRows(ctx, rows, known.Target, env)
			if err == nil || ctx.Err() != nil {
				return g, err
			}
			if first == nil {
				first = err
			}
		}
	}
	return nil, first
}

// errHeader is the error of a table whose first row is taken for names of columns but is a sample, or the other way round.
var errHeader = errors.New("the first row is a sample, not the names of the columns (header: false)")

func guessRows(ctx context.Context, rows Table, target string, env Env) (*Guess, error) {
	cache, err := env.cache()
	if err != nil {
		return nil, err
	}
	var g *Guess
	err = rows.with(ctx, env, filepath.Join(cache, "decoded"), func(t *table) error {
		l := &tableLook{CSV: newCSV(), grid: t.grid()}
		l.Table = rows
		if err := l.look(ctx); err != nil {
			return err
		}
		first := l.header
		if !rows.Header {
			if first, err = l.firstRow(); err != nil {
				return err
			}
		}
		if isSample(first, l.surveys) == rows.Header {
			return errHeader
		}
		if g, err = l.guess(ctx, target); err == nil && g.Spec == l.CSV {
			err = l.guessPictures(g, env)
		}
		return err
	})
	return g, err
}

// tableLook is a look at a table before anybody has said what it is for.
type tableLook struct {
	*CSV
	*grid
	surveys []column.Survey
	words   []float64 // mean number of words in a column's first fields
}

func (l *tableLook) look(ctx context.Context) (err error) {
	all := make([]int, len(l.header))
	for i := range all {
		all[i] = i
	}
	l.surveys, err = l.survey(ctx, l.train, all, func(int) column.Survey { return column.Survey{} })
	if err != nil {
		return err
	}
	l.words = make([]float64, len(l.header))
	some := l.train[:min(len(l.train), 200)]
	var fields [][]byte
	for _, row := range some {
		if fields, err = l.fields(row, fields); err != nil {
			return err
		}
		for i := range l.words {
			l.words[i] += float64(len(bytes.Fields(fields[i]))) / float64(len(some))
		}
	}
	return nil
}

// firstRow returns the fields of the first row.
func (l *tableLook) firstRow() (first []string, err error) {
	fields, err := l.fields(0, nil)
	for _, f := range fields {
		first = append(first, string(f))
	}
	return first, err
}

// isSample reports whether the fields of a table's first row are like those of the other rows, and so no names of columns: a
// number in each column of numbers, a name that occurs in each column of names. Numbers that count, such as years, may be
// names.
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
		default: // nothing, or texts that are rarely alike
			continue
		}
		alike++
		if v := n.Value(false); number && (counts == 0 || v == last+1) {
			counts, last = counts+1, v
		}
	}
	return alike > 0 && (counts < alike || alike == 1)
}

// sentence is the mean number of words from which a column of texts is read as such, not as names. phrase is that for the only
// column that can be an input.
const (
	sentence = 6
	phrase   = 2
)

func (l *tableLook) guess(ctx context.Context, target string) (*Guess, error) {
	g := &Guess{}
	text, inputs := -1, 0
	for i, name := range l.header {
		g.Columns = append(g.Columns, fmt.Sprintf("%s: %s", shownName(name), l.describe(i)))
		if l.hasTexts(i) && (text < 0 || l.words[i] > l.words[text]) {
			text = i
		}
		if l.hasValues(i) {
			inputs++
		}
	}
	at := slices.Index(l.header, target)
	switch {
	case at >= 0 && target != "": // a column may lack a name
	case target != "":
		return nil, fmt.Errorf("%s: %w", l.Path, field.OneOf("target", target, l.header...))
	default:
		if at = l.probableTarget(); at < 0 {
			return nil, fmt.Errorf("%s: no column looks like one to predict (want one of %s)", l.Path, someOf(l.header))
		}
		g.Notes = append(g.Notes, fmt.Sprintf("Column %s is taken for the one to predict", l.header[at]))
	}
	if text >= 0 && text != at && l.hasClasses(at) && (l.words[text] >= sentence || inputs <= 1 && l.words[text] >= phrase) {
		spec := newTextCSV()
		spec.Table, spec.Text, spec.Label = l.Table, l.header[text], l.header[at]
		spec.TestSplit = guessedTestSplit
		spec.NumWords, spec.MaxLen = guessedWords, guessedLength
		g.Spec = spec
		return g, nil
	}
	l.Target, l.TestSplit = l.header[at], guessedTestSplit
	for i := range l.surveys {
		if s := &l.surveys[i]; i != at && s.Missing.N > 0 && s.Missing.N < s.Rows {
			l.Missing = "median"
		}
	}
	same, err := l.copiesOf(ctx, at)
	for _, i := range same {
		l.Ignore = append(l.Ignore, l.header[i])
		g.Notes = append(g.Notes, fmt.Sprintf("Column %s says the same as %s, so it would give the answer away", l.header[i], l.header[at]))
	}
	g.Spec = l.CSV
	return g, err
}

// guessPictures makes the first column that names pictures an input, if the first of them is there.
func (l *tableLook) guessPictures(g *Guess, env Env) error {
	for i, name := range l.header {
		if name == l.Target || slices.Contains(l.Ignore, name) || !namesPictures(l.surveys[i].Others.Field) {
			continue
		}
		read := func(row int) ([]byte, error) {
			fields, err := l.fields(l.train[row], nil)
			if err != nil {
				return nil, err
			}
			return pictureNamed(l.directoryOf(env, l.grid, l.train[row]), fields[i])
		}
		if _, err := read(0); err != nil {
			g.Notes = append(g.Notes, fmt.Sprintf("Column %s names pictures, but the first can't be read: %v", name, err))
			continue
		}
		side, gray := usualPicture(len(l.train), read)
		if side > smallPicture {
			g.Photos, side = len(l.train), photoSize
		}
		l.Pictures, l.Size = []string{name}, []int{side, side}
		if gray {
			l.Color = "gray"
		}
		g.Columns[i] = shownName(name) + ": names of pictures"
		return nil
	}
	return nil
}

// copiesOf returns the columns that tell the target in other words, such as yes and no for 1 and 0: each of their values
// goes with one of the target's, and each of those with one of theirs.
func (l *tableLook) copiesOf(ctx context.Context, target int) (same []int, err error) {
	type pair struct{ there, back map[string]string }
	pairs := make([]*pair, len(l.header))
	for i := range pairs {
		if i != target {
			pairs[i] = &pair{map[string]string{}, map[string]string{}}
		}
	}
	rows := l.train[:min(len(l.train), 5000)]
	var fields [][]byte
	for _, row := range rows {
		if fields, err = l.fields(row, fields); err != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		y := string(column.Trim(fields[target]))
		for i, p := range pairs {
			if p == nil {
				continue
			}
			x := string(column.Trim(fields[i]))
			knownY, hasX := p.there[x]
			knownX, hasY := p.back[y]
			if hasX && knownY != y || hasY && knownX != x {
				pairs[i] = nil
				continue
			}
			p.there[x], p.back[y] = y, x
		}
	}
	for i, p := range pairs {
		if p != nil && len(p.there) > 1 && 5*len(p.there) <= len(rows) { // else values are rarely repeated
			same = append(same, i)
		}
	}
	return same, nil
}

// hasTexts reports whether the fields of a column are rarely alike, and hasValues whether they can be predicted.
func (l *tableLook) hasTexts(i int) bool {
	s := &l.surveys[i]
	return s.Kind() == column.Text || s.Kind() == column.Name && l.words[i] >= sentence && 2*len(s.Names()) > s.Rows
}

func (l *tableLook) hasValues(i int) bool {
	s := &l.surveys[i]
	switch s.Kind() {
	case column.Number:
		stats := s.Stats(false)
		return stats.Low < stats.High
	case column.Truth, column.Name:
		return len(s.Names())+s.Numbers() > 1 && !l.hasTexts(i)
	}
	return false
}

// hasClasses reports whether a column holds names or a few whole numbers, such as stars.
func (l *tableLook) hasClasses(i int) bool {
	s := &l.surveys[i]
	stats := s.Stats(false)
	return s.Kind() != column.Number || s.Parts(false).N == 0 && stats.High-stats.Low < fewValues
}

// describe says what a column holds.
func (l *tableLook) describe(i int) string {
	s, text := &l.surveys[i], ""
	kind := s.Kind()
	if l.hasTexts(i) {
		kind = column.Text
	}
	switch kind {
	case column.Nothing:
		return "empty"
	case column.Number:
		text = "numbers"
	case column.Truth:
		text = "yes or no"
	case column.Name:
		text = "names"
		if s.Numbers() == 0 { // else some, such as 1st, look like numbers, which are not told apart
			text = fmt.Sprintf("%d names", len(s.Names()))
		}
	case column.Date:
		text = "dates"
	case column.Text:
		text = "texts"
		if namesPictures(s.Others.Field) {
			text = fmt.Sprintf("names of pictures (pictures: [%s] reads them)", l.header[i])
		}
	}
	if s.Missing.N > 0 {
		text += fmt.Sprintf(", %d missing", s.Missing.N)
	}
	return text
}

// probableTarget returns the column that has a usual name, or else the last one that can be predicted and that most rows have; -1
// if there is none.
func (l *tableLook) probableTarget() int {
	for _, usual := range usualTargets {
		for i, name := range l.header {
			if plainName(name) == plainName(usual) && l.hasValues(i) {
				return i
			}
		}
	}
	for i := len(l.header) - 1; i >= 0; i-- {
		if s := &l.surveys[i]; 2*s.Missing.N <= s.Rows && l.hasValues(i) && !rowNumber.MatchString(strings.ToLower(l.header[i])) {
			return i
		}
	}
	return -1
}

// Open opens the guessed data set. If it fails, it tries again without a test split, since the data may have a part to
// test with, and then without what is broken; the Spec says so.
func (g *Guess) Open(ctx context.Context, env Env) (train, test Dataset, err error) {
	var split *float64
	var broken *string
	switch s := g.Spec.(type) {
	case *ImageFolder:
		split, broken = &s.TestSplit, &s.OnBroken
	case *TextFolder:
		split, broken = &s.TestSplit, &s.OnBroken
	case *CSV:
		split, broken = &s.TestSplit, &s.OnBroken
	case *TextCSV:
		split, broken = &s.TestSplit, &s.OnBroken
	default:
		return Open(ctx, g.Spec, env)
	}
	if train, test, err = Open(ctx, g.Spec, env); err == nil || ctx.Err() != nil {
		return train, test, err
	}
	was := *split
	*split = 0
	if train, test, again := Open(ctx, g.Spec, env); again == nil {
		return train, test, nil
	}
	*broken = "skip"
	for _, *split = range []float64{was, 0} {
		if train, test, again := Open(ctx, g.Spec, env); again == nil {
			return train, test, nil
		}
	}
	return nil, nil, err
}
