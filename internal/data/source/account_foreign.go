package source

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
)

// A foreign format holds records, but is not read.
type foreign struct {
	what   string // in the plural
	remedy string
	sure   bool // such a file holds records whatever its name
}

func (f *foreign) reason() string { return fmt.Sprintf("they are %s (%s)", f.what, f.remedy) }

// The conversions. In messages, DIR and FILE stand for the user's paths.
const (
	toParquet      = "convert it in Python: "
	convertDelta   = toParquet + `deltalake.DeltaTable(DIR).to_pandas(engine="datafusion").to_parquet("table.parquet")`
	purgeDelta     = "run REORG TABLE NAME APPLY (PURGE) in Spark, or " + convertDelta
	convertIceberg = toParquet + `pyiceberg.table.StaticTable.from_metadata(FILE).scan().to_pandas()` +
		`.to_parquet("table.parquet"), where FILE is the current metadata/*.metadata.json`
	convertHudi = toParquet + `pyarrow.Table.from_batches(hudi.HudiTable(os.path.abspath(DIR)).read())` +
		`.to_pandas().filter(regex="^(?!_hoodie_)").to_parquet("table.parquet")`

	// WebDatasetRemedy converts the shards of a WebDataset to a table of images or texts.
	WebDatasetRemedy = toParquet + `datasets.load_dataset("webdataset", data_files="DIR/*.tar", ` +
		`split="train").remove_columns(["__key__", "__url__"]).to_parquet("train.parquet")`
)

var (
	lfsPointers = &foreign{"Git LFS pointers", "download their contents with git lfs pull", true}
	webDataset  = &foreign{"WebDataset shards", WebDatasetRemedy, true}
	savedArrow  = &foreign{"Arrow streams, like those of Hugging Face's save_to_disk",
		`convert the directory of each split in Python: datasets.load_from_disk(DIR).to_parquet("train.parquet")`, true}
)

// tableFormat describes a format with one table in each file. writer is a function in Python that takes a path.
func tableFormat(name, writer string) *foreign {
	return &foreign{"in the format " + name, "convert each in Python: " + writer + `("table.parquet")`, true}
}

// signatures lists foreign formats by their first bytes.
var signatures = []struct {
	head string
	*foreign
}{
	{"version https://git-lfs", lfsPointers},
	{"ARROW1", tableFormat("Feather", "pandas.read_feather(FILE).to_parquet")},
	{"ORC\x0a", orcFiles},
	{"Obj\x01", tableFormat("Avro", "polars.read_avro(FILE).write_parquet")},
	{"\xfd7zXZ\x00", &foreign{"compressed with xz", "decompress them with xz -d", false}},
	{"\x04\x22\x4d\x18", &foreign{"compressed with LZ4", "decompress them with lz4 -dm --rm", false}},
}

var (
	orcFiles    = tableFormat("ORC", "pandas.read_orc(FILE).to_parquet")
	otherCodecs = &foreign{"compressed in an unsupported format", "decompress them, or use gzip, zstd or bzip2", false}
	archives    = &foreign{"archives", "extract them", false}
)

// foreignFormat returns the format of a file, or nil if it is not foreign. content begins with head.
func foreignFormat(name string, head []byte, content io.Reader) *foreign {
	for _, s := range signatures {
		if bytes.HasPrefix(head, []byte(s.head)) {
			return s.foreign
		}
	}
	const tarMagicAt = 257
	extension := strings.ToLower(path.Ext(name))
	switch {
	case bytes.HasPrefix(head, []byte("ORC")) && (extension == ".orc" || bytes.IndexByte(head, 0) >= 0):
		return orcFiles
	case extension == ".arrow" && bytes.HasPrefix(head, []byte("\xff\xff\xff\xff")):
		return savedArrow
	case len(head) > tarMagicAt && bytes.HasPrefix(head[tarMagicAt:], []byte("ustar\x00")),
		len(head) > tarMagicAt && bytes.HasPrefix(head[tarMagicAt:], []byte("ustar  \x00")):
		if isWebDataset(content) {
			return webDataset
		}
		return archives
	case extension == ".zip" && bytes.HasPrefix(head, []byte("PK")):
		return archives
	case slices.Contains([]string{".snappy", ".deflate", ".lzo", ".lzma", ".br", ".z"}, extension):
		return otherCodecs
	}
	return nil
}

// isWebDataset reports whether the first two files of a tar archive differ only in their extensions.
func isWebDataset(content io.Reader) bool {
	const mostBytes = 4 << 20
	members := tar.NewReader(io.LimitReader(content, mostBytes))
	var keys []string
	for len(keys) < 2 {
		h, err := members.Next()
		if err != nil {
			return false // the caller names it as an archive
		}
		dir, file := path.Split(h.Name)
		if key, _, _ := strings.Cut(file, "."); h.Typeflag == tar.TypeReg && key != "" {
			keys = append(keys, dir+key)
		}
	}
	return keys[0] == keys[1]
}

// A FormatError says that a folder holds a dataset that cannot be read as it is, and what to do.
type FormatError struct {
	// Whole says that the whole folder has the format. Otherwise some files do, which may be strays among images or
	// texts.
	Whole bool

	err error
}

func (e *FormatError) Error() string { return e.err.Error() }
func (e *FormatError) Unwrap() error { return e.err }

// checkForeign returns an error if a part has not been downloaded, or if the records of a folder are in foreign files.
// JSON files beside those only describe them.
func checkForeign(files []*candidate, preferred rank) error {
	var format *foreign
	var names []string
	hasLines := slices.ContainsFunc(files, func(f *candidate) bool { return f.rank == likelyTable && f.rows })
	describing := preferred == likelyTable && !hasLines
	for _, f := range files {
		absent := f.foreign == lfsPointers && HasRecords(f.Name)
		instead := f.foreign != nil && f.rows && (preferred == notTable || describing && f.foreign.sure)
		if (absent || instead) && (format == nil || format == f.foreign) {
			format, names = f.foreign, append(names, f.Name)
		}
	}
	if format == nil {
		return nil
	}
	err := fmt.Errorf("cannot read files that are %s: %s (%s)", format.what, listFiles(names), format.remedy)
	return &FormatError{err: err}
}
