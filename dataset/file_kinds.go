package dataset

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// look is what a file is by its first bytes.
type look struct {
	sample bool
	deep   bool   // it may hold gray values of 16 bits
	what   string // what a file that is no sample holds, if it could be one in another format
}

var textFiles = fileKind{noun: "texts", extensions: []string{".txt"}, released: []string{".txt"}}

var pictureFiles = fileKind{
	noun: "pictures", extensions: picture.Extensions(), released: []string{".jpg", ".jpeg", ".png"}, look: lookAtPicture,
}

// lookAtPicture takes any file for a picture that begins like one, and files that are called like one, which may be damaged.
func lookAtPicture(name string, head []byte) look {
	f := picture.Look(name, head)
	switch {
	case f.Read || f.Name == "" && slices.Contains(picture.Extensions(), strings.ToLower(path.Ext(name))):
		return look{sample: true, deep: f.Deep}
	case f.Name != "":
		return look{what: f.Name + " pictures, which are not read: convert them to JPEG or PNG"}
	}
	return look{}
}

// PredictionFile says what a file of a directory is for a model that was trained on pictures: one of them, nothing to
// look at, or a picture in a format that is not read, which what describes. head has the first bytes, PictureHead or all.
func (m *Preprocessing) PredictionFile(name string, head []byte) (picture bool, what string) {
	if m.imageSteps().Numerics == 0 {
		return slices.Contains(pictureFiles.released, strings.ToLower(path.Ext(name))), ""
	}
	l := lookAtPicture(name, head)
	return l.sample, l.what
}

// PictureHead is how many bytes tell the format of a picture.
const PictureHead = picture.HeadBytes

// IsPicture reports whether a file begins like a picture, which may be in a format that is not read.
func IsPicture(head []byte) bool { return picture.Look("", head).Name != "" }

// PictureExtensions returns the extensions of the pictures that are read, in lower case.
func PictureExtensions() []string { return picture.Extensions() }

// Ignored reports whether a file is hidden, or a system has left it behind, such as a thumbnail. The first release, whose
// version of the numerics is 2, knew hidden ones only.
func Ignored(name string, version int) bool {
	return strings.HasPrefix(name, ".") || numerics.Of(version) > numerics.Released && archive.LeftBehind(name)
}

// otherFiles are the files of a source that are no samples, in the order of their names.
type otherFiles struct {
	noun  string // of the samples
	files []otherFile
}

type otherFile struct{ name, what string }

// choose returns the files that are samples, whether each may hold 16-bit gray, and the others.
func (k fileKind) choose(ctx context.Context, files *archive.Files) (samples []archive.Member, deep []bool, others otherFiles, err error) {
	others.noun = k.noun
	err = inOrder(ctx, len(files.Members), func(i int) (look, error) {
		m := files.Members[i]
		named := slices.Contains(k.extensions, strings.ToLower(path.Ext(m.Name)))
		if k.look == nil {
			return look{sample: named}, nil
		}
		head, err := files.Head(m, picture.HeadBytes)
		if err != nil { // it occurs again when the sample is decoded
			return look{sample: named}, nil
		}
		return k.look(m.Name, head), nil
	}, func(i int, l look) error {
		m := files.Members[i]
		if !l.sample {
			others.files = append(others.files, otherFile{m.Name, l.what})
			return nil
		}
		samples, deep = append(samples, m), append(deep, l.deep)
		return nil
	})
	if err == nil {
		err = checkLinks(files, k.extensions)
	}
	if err == nil && len(samples) == 0 {
		err = fmt.Errorf("%s: none of its %d files is called %s", files.Path, len(files.Members), "*"+strings.Join(k.extensions, ", *"))
		for _, u := range others.unused() {
			err = fmt.Errorf("%w; %v", err, u)
		}
	}
	return samples, deep, others, err
}

// samples returns the files that are samples by the rules of a version.
func (k fileKind) samples(ctx context.Context, files *archive.Files, version int) ([]archive.Member, error) {
	if numerics.Of(version) == numerics.Released {
		return samplesOf(files, k.released)
	}
	all, _, _, err := k.choose(ctx, files)
	return all, err
}

// unused groups the files by what they hold.
func (o otherFiles) unused() (all []unused) {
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
			all = append(all, unused{What: f.what, Example: f.name})
		}
		all[i].Count++
	}
	slices.Sort(extensions)
	for i := range all {
		if all[i].What == "" {
			all[i].What = strings.TrimSpace(fmt.Sprintf("files that are no %s %s", o.noun, strings.Join(extensions, " ")))
		}
	}
	return all
}

// below returns what most of the files in a directory hold that could be samples in another format.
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
