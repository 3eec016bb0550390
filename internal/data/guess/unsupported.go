package guess

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// ErrUnsupported is wrapped by the errors for data that was recognized, but for which no job can be written.
var ErrUnsupported = errors.New("dlnode init does not support")

// A ChatsError is the error for chats that are detected without a language model to fine-tune.
type ChatsError struct{ Err error }

func (e ChatsError) Error() string { return e.Err.Error() }
func (e ChatsError) Unwrap() error { return e.Err }

// clues are what the recognizers see of the data. Each kind of source sets its own fields.
type clues struct {
	head         []byte   // first bytes of a file
	names        []string // names of the files; for a table without features, the first value of each text column
	columns      []string // of a table
	imageTarget  bool     // the target of each sample is an image
	targetOfStep bool     // each step of a sequence has a target
	structured   bool     // the target holds objects, or lists of objects or lists
	tables       []string // the names of the files of a table
	series       bool     // a table has only numeric targets and their times
}

var audioFile = regexp.MustCompile(`(?i)\.(wav|mp3|flac|ogg|opus|m4a|aiff?|au)$|^data:audio/`)

// unsupported lists the data that would otherwise get a job for another task, or an error about columns that it does not have.
var unsupported = []struct {
	what   string
	is     func(*clues) bool
	remedy string
}{
	{"chats", contains(`\A\W*\{(\s*".*\n)*?.*("(messages|conversations)"\s*:\s*\[\s*\{|"prompt"\s*:.*"completion"\s*:|"completion"\s*:.*"prompt"\s*:)`), languageModel},
	{"chats", func(c *clues) bool {
		return hasAll(c.columns, "instruction", "output") || hasAll(c.columns, "prompt", "completion")
	}, languageModel},
	{"an ARFF file of Weka", contains(`(?ims)^@relation\s.*^@attribute\s`),
		"save it as CSV in Weka, or keep the lines after @data and add a line with the attribute names"},
	{"a sparse matrix in the format of LIBSVM", contains(`\A(#.*\n)*[-+\d.,eE]+( qid:\d+)?( +\d+:[-+\d.eE]+)+ *(#.*)?\r?\n[-+\d.,eE]+( qid:\d+)?( +\d+:[-+\d.eE]+)*( |\r?\n)`),
		"load it with sklearn.datasets.load_svmlight_file, and save it with pandas.DataFrame(x.toarray()).assign(target=y).to_csv(\"data.csv\", index=False)"},
	{"labeled text in the format of fastText", contains(`\A\x{FEFF}?__label__\S+ `),
		"convert it to a table with the columns text and label, and join several labels with semicolons"},
	{"tagged tokens in a CoNLL format", contains(`(?m)^[^\s,;]+([ \t]\S+)*[ \t]B-[\w-]+\r?\n(\S+([ \t]\S+)*[ \t](O|[BIES]-[\w-]+)\r?\n)+\r?\n|^\d+\t[^\t\n]+\t[^\t\n]+\t(NOUN|VERB|PUNCT)(\t[^\t\n]+){6}$`),
		"for entities, use tags such as B-PER and --from with a text encoder; otherwise save the token IDs and the tag IDs as arrays x and y of shape [sentences, tokens], and " + perStep},
	{"pairs of a text and its entities for spaCy", contains(`\A\W*\[\s*\[\s*"([^"\\]|\\.)*"\s*,\s*\{\s*"entities"`),
		`save each pair as an object, as in {"text": "to Paris", "entities": [[3, 8, "LOC"]]}`},
	{"a class for each step of a sequence", func(c *clues) bool { return c.targetOfStep }, perStep},
	{"a WebDataset shard", hasClassFiles, source.WebDatasetRemedy},
	{"audio", mostly(audioFile), "convert each recording to a spectrogram, and save the spectrograms as images with one folder per class"},
	{"video", mostly(regexp.MustCompile(`(?i)\.(mp4|avi|mov|mkv|webm|mpe?g)$`)), "save frames as images with one folder per class"},
	{"images with masks for segmentation", func(c *clues) bool { return c.imageTarget || annotated(`png|bmp|gif|tiff?|jpe?g`)(c) },
		"save the images as an array x and the masks as an array y of shape [samples, pixels] with values 0 and 1, and write a job with data: {npz: {path: FILE, x: x, y: y, classes: 0}} that ends with a conv2d with one filter, flatten and a sigmoid activation"},
	{"images with boxes or outlines for object detection", annotated(`txt|xml|json`), "to classify the objects, crop them and save them with one folder per class"},
	{"a time series without features", func(c *clues) bool { return c.series },
		"to forecast it, add the previous values as columns, such as table[\"lag_1\"] = table[TARGET].shift(1) in pandas, and run dlnode init again with --target"},
	{"a table whose target holds spans or other objects", func(c *clues) bool { return c.structured },
		"they are no classes; for spans, use --task entities with a text encoder in --from; otherwise put the value to predict in a column of its own, and name that with --target"},
	{"the layout of BEIR and MTEB", func(c *clues) bool { return hasTable(c.tables, "corpus") && hasTable(c.tables, "queries") },
		"join the IDs in qrels with the texts of the queries and the corpus into one table with the columns query and document, without the pairs that have a score of 0"},
}

const languageModel = "unless --from names a language model to fine-tune, such as HuggingFaceTB/SmolLM2-135M-Instruct, and the file's extension is that of its format"

const perStep = "write a job with data: {npz: {path: FILE, x: x, y: y, classes: N}} whose recurrent layer has return_sequences: true"

// check returns an error if the data at path is of an unsupported kind.
func (c *clues) check(path string) error {
	for _, kind := range unsupported {
		if kind.is(c) {
			return fmt.Errorf("%s looks like %s, which %w (%s)", path, kind.what, ErrUnsupported, kind.remedy)
		}
	}
	return nil
}

func contains(pattern string) func(*clues) bool {
	return func(c *clues) bool { return regexp.MustCompile(pattern).Match(c.head) }
}

func hasAll(columns []string, names ...string) bool {
	_, err := match.Columns(columns, false, names...)
	return err == nil
}

// hasTable reports whether any of the files, or its directory, has the given name.
func hasTable(files []string, name string) bool {
	return slices.ContainsFunc(files, regexp.MustCompile(`(^|/)`+name+`([-.][^/]*|/[^/]+)$`).MatchString)
}

func mostly(name *regexp.Regexp) func(*clues) bool {
	return func(c *clues) bool {
		return len(c.names) > 0 && 2*len(slices.DeleteFunc(slices.Clone(c.names), name.MatchString)) <= len(c.names)
	}
}

// hasClassFiles recognizes samples whose classes are in files of their own, such as 1.cls beside 1.jpg and 1.json.
func hasClassFiles(c *clues) bool {
	others := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return path.Ext(name) == ".cls" })
	return 4*(len(c.names)-len(others)) > len(c.names) && len(c.names) > 4
}

// annotated recognizes images that come with annotation files of the same name, such as images/1.jpg with masks/1.png or 1_mask.png.
func annotated(extensions string) func(*clues) bool {
	const words = `(masks|labels|annotations?|trimaps|seg|segmentation\w*|gt|ground_?truth)`
	return func(c *clues) bool {
		annotation := regexp.MustCompile(`(?i)(?:(?:^|[/_])` + words + `/(?:.*/)?([^/]+?)(?:_mask)?|([^/]+)_(?:mask|seg|gt))\.(?:` + extensions + `)$`)
		images, stems := map[string]bool{}, []string{}
		for _, name := range c.names {
			if m := annotation.FindStringSubmatch(name); m != nil {
				stems = append(stems, m[2]+m[3])
			} else if imagefile.IsPath(name) {
				images[strings.TrimSuffix(path.Base(name), path.Ext(name))] = true
			}
		}
		stems = slices.DeleteFunc(stems, func(stem string) bool { return !images[stem] })
		return 2*len(stems) > len(images)
	}
}

// CheckFile returns an error if a file is of an unsupported kind. name is its name in the error.
func CheckFile(file, name string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	head, err := io.ReadAll(io.LimitReader(f, 1<<16))
	if err != nil {
		return err
	}
	return (&clues{head: head, names: []string{name}}).check(name)
}

// CheckColumns returns an error if the table at path is of an unsupported kind.
func CheckColumns(columns []string, path string) error {
	if what, remedy := chat.Untrainable(columns); what != "" {
		return fmt.Errorf("%s looks like %s, which %w (%s)", path, what, ErrUnsupported, remedy)
	}
	return (&clues{columns: columns}).check(path)
}

// CheckTables returns an error if the tables at a path have an unsupported layout. name is the path in messages. Other
// errors are left to the reader of the tables.
func CheckTables(path, name string) error {
	files, findErr := source.FindFiles(path)
	if findErr != nil {
		return nil
	}
	c := &clues{}
	for _, file := range slices.Concat(files.All(), files.Unused) {
		c.tables = append(c.tables, filepath.ToSlash(strings.TrimPrefix(file, filepath.Clean(path))))
	}
	return c.check(name)
}

// CheckFolder returns an error if a folder is empty, or if its files are of an unsupported kind.
func CheckFolder(dir string, files []archive.Member) error {
	if len(files) == 0 {
		return fmt.Errorf("%s has no files", dir)
	}
	c := &clues{}
	for _, f := range files {
		c.names = append(c.names, f.Name)
	}
	return c.check(dir)
}
