package source

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/commits"
	"github.com/dlnode/dlnode/internal/data/compressed"
)

// A rank says how surely a file is a part. Only the files of the highest rank in a folder are read.
type rank int

const (
	notTable    rank = iota
	likelyTable      // .json, which often holds metadata, and records in a file without an extension
	convertible      // by a Conversion
	surelyTable      // by its extension, its signature, a log or a pattern
)

// A verdict says what a file is.
type verdict struct {
	rank      rank
	byProduct bool
	parquet   bool     // as in Part
	reason    string   // as in Unread, for the rank notTable
	rows      bool     // as in Unread
	foreign   *foreign // its format, if that holds records but is not supported
}

// The reasons for files that are not read.
const (
	noTable        = "they are not tables"
	notRegular     = "they are links to directories, or special files (to follow links, use a pattern such as DIR/*)"
	otherFormat    = "the table has another format (to read them instead, name them with a pattern)"
	compressedCopy = "the folder has them twice, with and without compression (remove one form)"
	unfinished     = "they are named like backups or unfinished downloads (complete, rename or remove them)"
	underscored    = "their names or directories begin with _"
)

var (
	// byProductName matches, in lower case, the files that writers and publishers put beside a table.
	byProductName = regexp.MustCompile(`^(` + strings.Join([]string{
		`(readme|licen[cs]e|notice|citation|changelog|copying)(\.(md|txt|rst|cff))?`,
		`(dataset_infos?|dataset_dict|dataset-metadata|datapackage|croissant)\.json`,
		`.*_\$folder\$|.*\.metadata`, // EMR, Athena
		`.*\.(crc|md5|sha1|sha256)|(md5|sha1|sha256)sums(\.txt)?`,
		`~\$.*`, // Excel's lock
	}, "|") + `)$`)
	// engineDirs hold the unfinished output and the state of Spark and Hadoop.
	engineDirs = []string{"_temporary", commits.StreamDir, "_logs", "_symlink_format_manifest"}
	// enginePart matches the names that Hadoop, Hive and Athena give to parts.
	enginePart = regexp.MustCompile(`^(part-([mr]-)?\d+|\d{6}_\d+|\d{8}_\d{6}_\d{5}_)`)
	// unfinishedName matches the extensions of backups and of files that are being written.
	unfinishedName = regexp.MustCompile(
		`(\.(bak|old|orig|te?mp|part|partial|crdownload|incomplete|inprogress|_copying_)|~)$`)

	objectStart = regexp.MustCompile(`^\x{FEFF}?\s*(\[\s*)?\{\s*"`)
	objectLines = regexp.MustCompile(`^\x{FEFF}?\s*\{.*\}\s*\n\s*\{`)
)

// isUnderscored reports whether Spark would hide a file or directory. A partition column may begin with _ too.
func isUnderscored(element string) bool {
	return strings.HasPrefix(element, "_") && !strings.Contains(element, "=")
}

// examine gives the verdict on a file. It opens the file only if the name leaves a doubt.
func (l *Listing) examine(e Entry) (verdict, error) {
	name, elements := strings.ToLower(path.Base(e.Name)), l.unasked(e.Name)
	hidden := slices.ContainsFunc(elements, isUnderscored)
	byName := l.verdictByName(e.Name)
	switch {
	case elements == nil:
	case slices.ContainsFunc(elements, isSkipped), byProductName.MatchString(name), commits.IsManifest(name):
		return verdict{byProduct: true}, nil
	case hidden && !IsTable(name), l.isImage(e.Name):
		return verdict{byProduct: true}, nil
	case hidden:
		return verdict{reason: underscored}, nil
	case unfinishedName.MatchString(name):
		return verdict{reason: unfinished, rows: HasRecords(unfinishedName.ReplaceAllString(name, ""))}, nil
	}
	const largestPointer = 1024 // of Git LFS
	switch {
	case e.Size == NotRegular && byName.rank == notTable:
		return verdict{reason: notRegular, rows: true}, nil
	case l.knows(e):
		return verdict{rank: surelyTable, parquet: true}, nil
	case e.Size <= 0, IsTable(name) && e.Size > largestPointer: // the parser checks the content
		return byName, nil
	case byName.rank == notTable && KindOf(name) == Text: // there may be millions
		return byName, nil
	}
	var v verdict
	err := l.read(e.Name, func(in io.Reader) error {
		v = verdictByContent(e.Name, in, byName)
		return nil
	})
	if byName.rank == notTable && l.isLockedStray(name, err) {
		return verdict{reason: "they cannot be opened", rows: true}, nil
	}
	return v, err
}

func (l *Listing) knows(e Entry) bool { return l.isKnown != nil && l.isKnown(e) }

// isLockedStray reports whether a table can be read without a file that is not named like a table, and that cannot be
// opened. In a bucket, expired credentials give the same error.
func (l *Listing) isLockedStray(name string, err error) bool {
	locked := errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
	return locked && (l.hasOldRules() || l.local && !enginePart.MatchString(name))
}

// isImage reports whether a file is an image, to which a column of the table may refer.
func (l *Listing) isImage(name string) bool {
	_, named := l.selects(name)
	return !named && KindOf(name) == Image
}

// isSkipped reports whether a file or directory is a by-product with all that is below it.
func isSkipped(element string) bool {
	return archive.LeftBehind(element) || slices.Contains(engineDirs, element)
}

func (l *Listing) verdictByName(name string) verdict {
	switch _, named := l.selects(name); {
	case named || IsTable(name):
		return verdict{rank: surelyTable, parquet: strings.EqualFold(path.Ext(name), ".parquet")}
	case l.conversion.lists(name, plainExtension(name)):
		return verdict{rank: convertible}
	case plainExtension(name) == ".json":
		return verdict{rank: likelyTable}
	}
	return verdict{reason: noTable}
}

// verdictByContent corrects a verdict by the first bytes of a file.
func verdictByContent(name string, file io.Reader, v verdict) verdict {
	const headBytes = 4 << 10
	stored := bufio.NewReaderSize(file, headBytes)
	var head []byte
	in, err := compressed.NewReader(stored)
	if err == nil {
		head, err = in.Peek(headBytes)
	}
	if err != nil && err != io.EOF {
		if v.rank == notTable { // the parser reports the error of a part
			v = verdict{reason: "reading them fails with " + err.Error(), rows: true}
		}
		return v
	}
	bare, numbered := plainExtension(name) == "", enginePart.MatchString(path.Base(name))
	v.rows = objectLines.Match(head)
	switch {
	case bytes.HasPrefix(head, []byte("PAR1")) && bytes.IndexByte(head, 0) >= 0: // a header may begin so too
		return verdict{rank: surelyTable, parquet: in == stored}
	case v.rank == notTable && bare && (objectStart.Match(head) || numbered):
		v = verdict{rank: likelyTable, rows: true}
	case v.rank == notTable && v.rows:
		v.reason = "their extension is not that of their content, JSON Lines (name them with a pattern)"
	}
	if f := foreignFormat(name, head, in); f != nil {
		hasRows := f.sure || HasRecords(strings.TrimSuffix(name, path.Ext(name)))
		return verdict{reason: f.reason(), rows: hasRows, foreign: f}
	}
	return v
}
