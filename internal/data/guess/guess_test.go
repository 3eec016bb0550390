package guess

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/png"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/table"
)

// values has a generator for each kind of column. The periods are coprime, so no column is a copy of another by accident.
var values = map[string]func(row int) string{
	"number":   func(row int) string { return fmt.Sprintf("%d.5", row%17) },
	"gaps":     func(row int) string { return []string{"1.5", "", "4", "2", "8"}[row%5] },
	"class":    func(row int) string { return []string{"no", "yes"}[row%2] },
	"bit":      func(row int) string { return fmt.Sprint(row % 2) },
	"labels":   func(row int) string { return []string{"a", "b", "c", "a;b", "a;c", "b;c", "a;b;c"}[row%7] },
	"signed":   func(row int) string { return fmt.Sprint(float64(row*row%61) - 7.5) },
	"serial":   func(row int) string { return fmt.Sprint(row) },
	"group":    func(row int) string { return fmt.Sprint(row % 23) },
	"sorted":   func(row int) string { return fmt.Sprintf("2025-01-15 08:%02d", row) },
	"shuffled": func(row int) string { return fmt.Sprintf("%d-01-15", 1950+row*7%19) },
	"week":     func(row int) string { return fmt.Sprintf("2025-03-%d", 10+row/9) },
	"falling":  func(row int) string { return fmt.Sprintf("2025-03-%d", 12-row/20) },
	"halves":   func(row int) string { return fmt.Sprintf("2025-03-%d", 10+row/31) },
	"late":     func(row int) string { return fmt.Sprintf("2025-03-%d", 10+(row+25)/29) },
	"daily":    func(row int) string { return fmt.Sprintf("2025-03-%02d", 1+row/2) },
	"seconds":  func(row int) string { return fmt.Sprint(1_700_000_000 + 1000*row) },
	"millis":   func(row int) string { return fmt.Sprint(1_700_000_000_000 + 1000*int64(row)) },
	"never":    func(row int) string { return fmt.Sprint(min(1, row%7) * (1_700_000_000 + row)) },
	"text":     func(row int) string { return fmt.Sprintf("this is what reader %d wrote about the book", row) },
}

// guessTable guesses the task of 60 rows. columns has the form "NAME:KIND NAME:KIND", with the kinds of values.
func guessTable(t *testing.T, columns, target string) (*Task, error) {
	t.Helper()
	lines := make([]string, 1+60)
	for _, column := range strings.Fields(columns) {
		name, kind, _ := strings.Cut(column, ":")
		lines[0] += "," + name
		for row := range lines[1:] {
			lines[1+row] += "," + values[kind](row)
		}
	}
	var text bytes.Buffer
	for _, line := range lines {
		fmt.Fprintln(&text, line[1:])
	}
	rows, err := table.Read(t.Context(), &text, "table.csv", t.TempDir(), table.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() // only read from
	return Table(t.Context(), source.Of(rows), "table.csv", Known{Header: true, Target: target})
}

func TestTheTaskOfATableIsGuessed(t *testing.T) {
	y, day := []string{"y"}, []string{"day"}
	options := cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreFields(Task{}, "Columns", "Notes", "TextOptions")}
	options = append(options, cmpopts.IgnoreFields(Task{}, "NonNegative", "Normalize")) // see TestRangesAreGuessed
	for _, c := range []struct {
		name, columns, target string
		want                  Task
	}{
		{"common target name", "Sale_Price:number kind:class", "", Task{Targets: []string{"Sale_Price"}}},
		{"last column but an ID", "x:number kind:class id:serial", "", Task{Targets: []string{"kind"}}},
		{"given target", "x:number y:class", "x", Task{Targets: []string{"x"}}},
		{"two targets", "x:group a:bit b:number", "a,b", Task{Targets: []string{"a", "b"}, Losses: map[string]string{"a": "class", "b": "number"}}},
		{"multi-label", "x:number y:labels", "", Task{Targets: y, MultiLabel: ";"}},
		{"missing values", "x:gaps y:class", "", Task{Targets: y, Impute: true}},
		{"copy of the target", "x:number alive:bit y:class", "", Task{Targets: y, Ignore: []string{"alive"}}},
		{"sorted dates", "day:sorted x:number y:class", "", Task{Targets: y, Trends: day, SplitByTime: "day"}},
		{"unsorted dates", "day:shuffled x:number y:class", "", Task{Targets: y, Trends: day}},
		{"a few dates", "day:week x:number y:class", "", Task{Targets: y, Trends: day, SplitByTime: "day"}},
		{"a few falling dates", "day:falling x:number y:class", "", Task{Targets: y, Trends: day, SplitByTime: "day"}},
		{"two dates", "day:halves x:number y:class", "", Task{Targets: y, Trends: day}},
		{"few early rows", "day:late x:number y:class", "", Task{Targets: y, Trends: day}},
		{"many times before a few", "day:week at:sorted x:number y:class", "",
			Task{Targets: y, Trends: []string{"day", "at"}, SplitByTime: "at"}},
		{"a cycle", "day:daily x:number y:class", "",
			Task{Targets: y, Trends: day, Cycles: map[string][]string{"day": {"weekday"}}, SplitByTime: "day"}},
		{"Unix times", "s:seconds ms:millis x:number y:class", "", Task{Targets: y, Trends: []string{"s", "ms"}}},
		{"Unix times or 0", "paid_time:never size:never y:class", "", Task{Targets: y, Trends: []string{"paid_time"}}},
		{"part of a date", "day:group x:number y:class", "", Task{Targets: y, Trends: day}},
		{"repeated ID", "patient_id:group x:number y:class", "", Task{Targets: y, SplitByGroup: "patient_id"}},
		{"unique ID", "patient_id:serial x:number y:class", "", Task{Targets: y}},
		{"time before group", "user:group day:sorted x:number y:class", "",
			Task{Targets: y, Trends: day, SplitByTime: "day", Ignore: []string{"user"}}},
		{"only a text", "id:serial review:text y:class", "", Task{Targets: y, Texts: []string{"review"}, OnlyText: true}},
		{"text and number", "x:number review:text y:class", "", Task{Targets: y, Texts: []string{"review"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := guessTable(t, c.columns, c.target)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, *got, options); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestATableWithoutATaskIsRejected(t *testing.T) {
	for columns, want := range map[string]error{
		"id:serial review:text":    ErrNoTarget,
		"date:sorted sales:number": ErrUnsupported, // a time series without features
		"3.5:number yes:class":     errHeader,
	} {
		if _, err := guessTable(t, columns, ""); !errors.Is(err, want) {
			t.Errorf("%s: got error %v, want %v", columns, err, want)
		}
	}
}

func TestUnsupportedDataIsNamed(t *testing.T) {
	for _, c := range []struct{ head, files, want string }{
		{head: "x,y\n1,a\n2,b\n"},
		{head: "@RELATION iris\n@ATTRIBUTE width NUMERIC\n@DATA\n", want: "ARFF"},
		{head: "+1 1:0.5 7:1\n-1 2:0.25\n", want: "LIBSVM"},
		{head: "__label__spam buy now\n", want: "fastText"},
		{head: `{"messages": [{"role": "user", "content": "Hi"}]}`, want: "chats"},
		{files: "cat/1.jpg dog/1.jpg dog/bark.wav"},
		{files: "yes/1.wav no/1.FLAC README.md", want: "audio"},
		{files: "images/1.jpg masks/1.png", want: "segmentation"},
		{files: "images/1.jpg labels/1.txt", want: "object detection"},
	} {
		err := (&clues{head: []byte(c.head)}).check("data")
		if c.files != "" {
			var files []archive.Member
			for _, name := range strings.Fields(c.files) {
				files = append(files, archive.Member{Name: name})
			}
			err = CheckFolder("data", files)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got error %v, want %q", c.head+c.files, err, c.want)
		}
	}
}

func TestTheImageSizeIsTheMedianOfTheLongerSides(t *testing.T) {
	gray := func(w, h int) image.Image { return image.NewGray(image.Rect(0, 0, w, h)) }
	rgb := func(w, h int) image.Image { return image.NewRGBA(image.Rect(0, 0, w, h)) }
	drawing := image.NewRGBA(image.Rect(0, 0, 9, 9))
	drawing.Set(4, 4, image.Black)
	for _, c := range []struct {
		name   string
		images []image.Image
		want   ImageSize
	}{
		{"median", []image.Image{gray(200, 9), gray(10, 10), gray(20, 28)}, ImageSize{28, "gray", 0, false}},
		{"one in color", []image.Image{gray(32, 32), rgb(32, 32)}, ImageSize{32, "rgb", 0, false}},
		{"tiny", []image.Image{gray(2, 2)}, ImageSize{8, "gray", 0, false}},
		{"largest kept", []image.Image{rgb(64, 64)}, ImageSize{64, "rgb", 0, false}},
		{"a drawing", []image.Image{drawing}, ImageSize{9, "rgb", 0, true}},
		{"photos", []image.Image{rgb(320, 240), rgb(240, 320)}, ImageSize{128, "rgb", 2, false}},
	} {
		got := Images(len(c.images), func(i int) ([]byte, error) {
			var file bytes.Buffer
			err := png.Encode(&file, c.images[i])
			return file.Bytes(), err
		})
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestTheVocabularyHasTheTokensThatRepeat(t *testing.T) {
	for _, c := range []struct {
		texts      []string
		characters bool
		numWords   int // one more than the tokens, as in Keras
	}{
		{[]string{"the cat sat", "the cat ran"}, false, 3},
		{[]string{"nothing repeats"}, false, 2},
		{[]string{"我喜欢这本书", "我喜欢那只猫"}, true, 4},
	} {
		got := Texts(len(c.texts), func(i int) string { return c.texts[i] })
		if got.CharLevel != c.characters || got.NumWords != c.numWords {
			t.Errorf("%q: got char_level %t and num_words %d, want %t and %d", c.texts, got.CharLevel, got.NumWords, c.characters, c.numWords)
		}
	}
}

func TestRangesAreGuessed(t *testing.T) {
	for _, c := range []struct {
		columns, target string
		nonNegative     []string
		hasNumbers      bool
	}{
		{"kind:class y:number", "y", []string{"y"}, false},
		{"kind:class y:signed", "y", nil, false},
		{"x:signed y:bit", "y", nil, true},
		{"x:number a:bit b:number c:signed", "a,b,c", []string{"b"}, true},
	} {
		got, err := guessTable(t, c.columns, c.target)
		if err != nil {
			t.Fatal(err)
		}
		if !cmp.Equal(got.NonNegative, c.nonNegative) || (got.Normalize == "asinh") != c.hasNumbers {
			t.Errorf("%+v: got %v and %v", c, got.NonNegative, got.Normalize)
		}
	}
}
