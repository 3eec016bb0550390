package folder

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/picture"
)

// Kind selects the files that are samples.
type Kind struct {
	Noun        string   // for messages
	Extensions  []string // in lower case
	Extensions2 []string // the extensions in numerics version 2
	MaxBytes    int64    // size limit of a file
	// classify classifies a file by its first bytes. If it is nil, only the extension counts.
	classify func(name string, head []byte) FileType
}

// FileType is the type of a file, judged by its first bytes.
type FileType struct {
	Sample bool
	deep   bool   // it may be a 16-bit grayscale image
	What   string // describes a file that would be a sample if its format were supported
}

// Texts selects .txt files.
var Texts = Kind{Noun: "texts", Extensions: []string{".txt"}, Extensions2: []string{".txt"}, MaxBytes: 16 << 20}

// Images selects image files.
var Images = Kind{
	Noun: "images", Extensions: picture.Extensions(), Extensions2: []string{".jpg", ".jpeg", ".png"}, MaxBytes: imagefile.MaxBytes, classify: ClassifyImage,
}

// ClassifyImage accepts any file that starts like a supported image, and unrecognized files with an image extension, which may be
// corrupt.
func ClassifyImage(name string, head []byte) FileType {
	f := picture.Look(name, head)
	switch {
	case f.Read || f.Name == "" && slices.Contains(picture.Extensions(), strings.ToLower(path.Ext(name))):
		return FileType{Sample: true, deep: f.Deep}
	case f.Name != "":
		return FileType{What: f.Name + " images, an unsupported format: convert them to JPEG or PNG"}
	}
	return FileType{}
}

// otherFiles are the files of a source that are not samples, in name order.
type otherFiles struct {
	noun  string // of the samples
	files []otherFile
}

type otherFile struct{ name, what string }

// choose returns the files that are samples, whether each may be 16-bit grayscale, and the other files.
func (k Kind) choose(ctx context.Context, files *archive.Files) (samples []archive.Member, deep []bool, others otherFiles, err error) {
	others.noun = k.Noun
	err = parallel.Ordered(ctx, len(files.Members), func(i int) (FileType, error) {
		m := files.Members[i]
		named := slices.Contains(k.Extensions, strings.ToLower(path.Ext(m.Name)))
		if k.classify == nil {
			return FileType{Sample: named}, nil
		}
		head, err := files.Head(m, picture.HeadBytes)
		if err != nil { // the error recurs when the sample is decoded
			return FileType{Sample: named}, nil
		}
		return k.classify(m.Name, head), nil
	}, func(i int, l FileType) error {
		m := files.Members[i]
		if !l.Sample {
			others.files = append(others.files, otherFile{m.Name, l.What})
			return nil
		}
		samples, deep = append(samples, m), append(deep, l.deep)
		return nil
	})
	if err == nil {
		err = checkLinks(files, k.Extensions)
	}
	if err == nil && len(samples) == 0 {
		err = fmt.Errorf("%s: none of its %d files matches %s", files.Path, len(files.Members), "*"+strings.Join(k.Extensions, ", *"))
		for _, u := range others.unused() {
			err = fmt.Errorf("%w; %v", err, u)
		}
	}
	return samples, deep, others, err
}

// Samples returns the files that are samples by the rules of a numerics version.
func (k Kind) Samples(ctx context.Context, files *archive.Files, version int) ([]archive.Member, error) {
	if numerics.PlainFolders.In(version) {
		return samplesOf(files, k.Extensions2)
	}
	all, _, _, err := k.choose(ctx, files)
	return all, err
}

// unused groups the files by type.
func (o otherFiles) unused() (all []diag.Unused) {
	at := map[string]int{}
	var extensions []string
	for _, f := range o.files {
		if f.what == "" {
			if ext := path.Ext(f.name); !slices.Contains(extensions, ext) && len(extensions) < 6 {
				extensions = append(extensions, ext)
			}
		}
		i, known := at[f.what]
		if !known {
			i = len(all)
			at[f.what] = i
			all = append(all, diag.Unused{What: f.what, Example: f.name})
		}
		all[i].Count++
	}
	slices.Sort(extensions)
	for i := range all {
		if all[i].What == "" {
			all[i].What = strings.TrimSpace(fmt.Sprintf("files that are not %s %s", o.noun, strings.Join(extensions, " ")))
		}
	}
	return all
}

// below returns the most frequent unsupported format in a directory, and its number of files.
func (o otherFiles) below(dir string) (what string, n int) {
	count := map[string]int{}
	for _, f := range o.files {
		if f.what != "" && strings.HasPrefix(f.name, dir) {
			if count[f.what]++; count[f.what] > n {
				what, n = f.what, count[f.what]
			}
		}
	}
	return what, n
}

// checkLinks returns an error for a link that is not followed and could lead to samples, which would be silently missing.
func checkLinks(files *archive.Files, extensions []string) error {
	for _, name := range files.Links {
		if ext := strings.ToLower(path.Ext(name)); ext == "" || slices.Contains(extensions, ext) {
			return fmt.Errorf("%s: %s is a link, which is not followed (replace it with the files it points to)", files.Path, name)
		}
	}
	return nil
}

// Ignored reports whether a file is skipped because it is hidden or is a system file, such as a thumbnail cache. Numerics
// version 2 skips only hidden files.
func Ignored(name string, version int) bool {
	return strings.HasPrefix(name, ".") || !numerics.PlainFolders.In(version) && archive.LeftBehind(name)
}
