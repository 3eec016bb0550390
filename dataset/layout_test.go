package dataset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/data/folder"
)

// filesCalled returns the listing of a directory with such files; a name that ends in a slash is an empty directory.
func filesCalled(names string) *archive.Files {
	files := &archive.Files{Path: "photos"}
	for _, name := range strings.Fields(names) {
		if dir, empty := strings.CutSuffix(name, "/"); empty {
			files.Dirs = append(files.Dirs, dir)
		} else {
			files.Members = append(files.Members, archive.Member{Name: name})
		}
	}
	return files
}

// arranged describes a tree: for each part, its classes with their files in the order of their ids.
func arranged(t *folder.Tree) string {
	var b strings.Builder
	held := len(t.Train)
	for i, l := range t.Train {
		if t.ValidationFrom > 0 && l.ID >= t.ValidationFrom {
			held = min(held, i)
		}
	}
	for _, p := range []struct {
		name   string
		leaves []folder.Sample
	}{{"train", t.Train[:held]}, {"validation", t.Train[held:]}, {"test", t.Test}} {
		if len(p.leaves) > 0 {
			fmt.Fprintf(&b, "%s:", p.name)
		}
		for _, l := range p.leaves {
			fmt.Fprintf(&b, " %s=%s", filepath.Base(l.Name), t.Classes[l.Class])
		}
		if len(p.leaves) > 0 {
			b.WriteString("; ")
		}
	}
	for _, n := range t.Notes {
		b.WriteString(n.Text + "; ")
	}
	for _, u := range t.Unused {
		b.WriteString("unused " + u.String() + "; ")
	}
	return strings.TrimSuffix(b.String(), "; ")
}

func TestFoldersAreClassesOrParts(t *testing.T) {
	const parted = "train: 1=cat 2=dog; test: 3=cat 4=dog"
	for _, c := range []struct{ files, want string }{
		{"cat/1 dog/2", "train: 1=cat 2=dog"},
		{"a/b/cat/1 a/b/dog/x/2", "train: 1=cat 2=dog"},
		{"Training/cat/1 Training/dog/2 Testing/cat/3 Testing/dog/4", parted},
		{"Train/cat/1 Train/dog/2 TEST/cat/3 TEST/dog/4", parted},
		{"train_set/cat/1 train_set/dog/2 TestImages/cat/3 TestImages/dog/4", parted},
		{"training_set/training_set/cat/1 training_set/training_set/dog/2 test_set/test_set/cat/3 test_set/test_set/dog/4", parted},
		{"seg_train/seg_train/cat/1 seg_train/seg_train/dog/2 seg_test/seg_test/cat/3 seg_test/seg_test/dog/4 seg_pred/seg_pred/5",
			parted + "; unused images in seg_pred/, which is neither a class folder nor a split with the same classes (1, such as seg_pred/seg_pred/5)"},
		{"fold1/cat/1 fold1/dog/2 fold2/cat/3 fold2/dog/4 fold2/emu/5", "train: 1=fold1 2=fold1 3=fold2 4=fold2 5=fold2; " +
			"the class folders fold1, fold2 all contain the subfolders cat, dog: if those are the classes, name the outer folders train, validation or test"},
		{"cat/tabby/1 cat/wild/2 dog/tame/3 dog/wild/4", "train: 1=cat 2=cat 3=dog 4=dog"},
		{"cat/train/1 cat/test/2 dog/train/3 emu/4", "train: 1=cat 2=cat 3=dog 4=emu; the 1 images in cat/test/ are used for training, because not every class has a training folder"},
		{"emu/1 test/2 train/3", "train: 1=emu 2=test 3=train; the folders test, train are named like splits, but are treated as classes because they contain no class folders"},
		{"Cat/1 cat/2 dog/3", `train: 1=Cat 2=cat 3=dog; the folders ["Cat" "cat"] have nearly the same name, but are treated as different classes`},
		{"cat/train/1 cat/test/3 dog/train/2 dog/test/4", parted},
		{"cat/1 dog/2 test/cat/3 test/dog/4", parted},
		{"train/Cat/1 train/dog/2 test/cat/3 test/Dog/4", "train: 1=Cat 2=dog; test: 3=Cat 4=dog"},
		{"train/cat/1 train/dog/2 valid/cat/3 valid/dog/4", "train: 1=cat 2=dog; validation: 3=cat 4=dog"},
		{"train/cat/1 train/dog/2 dev/cat/3 dev/dog/4 test/cat/5 test/dog/6", "train: 1=cat 2=dog; validation: 3=cat 4=dog; test: 5=cat 6=dog"},
		{"train/cat/1 train/dog/2 eval/cat/3 eval/dog/4 val/cat/5 val/dog/6", "train: 1=cat 2=dog; validation: 3=cat 4=dog; test: 5=cat 6=dog"},
		{"train/cat/1 train/dog/2 test/3 test/4",
			"train: 1=cat 2=dog; unused images in test/, which is neither a class folder nor a split with the same classes (2, such as test/3)"},
		{"train/cat/1 train/dog/2 test/cat/3", "train: 1=cat 2=dog; test: 3=cat; test/ has no images of class dog"},
		{"cat/1 dog/2 3 4", "train: 1=cat 2=dog; unused images outside the class folders (2, such as 3)"},
		{"cat/1 dog/2 test/3", "train: 1=cat 2=dog; unused images in test/, which is neither a class folder nor a split with the same classes (1, such as test/3)"},
		// Names of parts that are classes.
		{"bus/1 car/2 train/3", "train: 1=bus 2=car 3=train"},
		{"bus/1 train/2", "train: 1=bus 2=train"},
		{"invalid/1 unknown/2 valid/3", "train: 1=invalid 2=unknown 3=valid"},
		{"control/1 test/2", "train: 1=control 2=test"},
		{"test_tube/1 train_station/2", "train: 1=test_tube 2=train_station"},
		// What can't be meant.
		{"train/1 train/2 test/3", "error: train/ contains 2 images, but no class folders (expected train/CLASS/FILE)"},
		{"test/cat/1 test/dog/2 val/cat/3 val/dog/4", "error: test/ and val/ are splits, but there is no training folder (expected train/)"},
		{"bird/ cat/1 dog/2", "error: class folder bird is empty, or has only files with other extensions (to exclude this class, set classes: [cat, dog])"},
		{"train/cat/1 train/dog/2 test/cat/3 test/bird/4", "error: test/bird is not a class of train/ (expected one of cat, dog)"},
	} {
		got, err := folder.Scan(t.Context(), filesCalled(c.files), folder.Kind{Noun: "images", Extensions: []string{""}}, folder.Options{})
		is := fmt.Sprint("error: ", strings.TrimPrefix(fmt.Sprint(err), "photos: "))
		if err == nil {
			is = arranged(got)
		}
		if diff := cmp.Diff(c.want, is); diff != "" {
			t.Errorf("%s: %s", c.files, diff)
		}
	}
}

func TestClassesSettleWhatFoldersAre(t *testing.T) {
	f := folder.Options{Classes: []string{"train", "car"}}
	got, err := folder.Scan(t.Context(), filesCalled("bus/1 car/2 train/a/3 train/b/4"), folder.Kind{Noun: "images", Extensions: []string{""}}, f)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("train: 2=car 3=train 4=train; the 1 images in bus/ are not used: the folder is not listed in classes", arranged(got)); diff != "" {
		t.Error(diff)
	}
}

func TestValidationFoldersGiveTheValidationSamples(t *testing.T) {
	files := map[string][]byte{}
	for part, n := range map[string]int{"train": 4, "valid": 2, "test": 1} {
		for i := range n {
			files[fmt.Sprintf("%s/a/%d.txt", part, i)] = []byte(part + " good")
			files[fmt.Sprintf("%s/b/%d.txt", part, i)] = []byte(part + " bad")
		}
	}
	files["train/a/broken.txt"], files["valid/b/broken.txt"] = []byte("\x00\x01"), []byte("\x00\x01")
	spec := newTextFolder()
	spec.Path, spec.OnBroken, spec.MaxLen = writeTree(t, files), "skip", 2
	env := Env{CacheDir: t.TempDir()}
	train, test := opened(t, &spec, env)
	if train.Len() != 12 || HeldOut(train) != 4 || test.Len() != 2 || HeldOut(OneHot(train)) != 4 {
		t.Fatalf("%d samples, %d of them for validation, %d to test; want 12, 4, 2", train.Len(), HeldOut(train), test.Len())
	}
	for i := range train.Len() {
		if held := train.ID(i) >= 9; held != (i >= 8) {
			t.Errorf("sample %d has id %d", i, train.ID(i))
		}
	}
	out := filepath.Join(t.TempDir(), "packed")
	if err := Pack(t.Context(), &spec, env, out); err != nil {
		t.Fatal(err)
	}
	if again, _ := opened(t, &Packed{Path: out}, env); HeldOut(again) != 4 {
		t.Errorf("packed, %d samples are for validation, want 4", HeldOut(again))
	}
}

func TestAnEmptyClassFolderDoesNotDependOnTheCache(t *testing.T) {
	dir := writeTree(t, map[string][]byte{"a/1.txt": []byte("x"), "b/1.txt": []byte("y")})
	spec := newTextFolder()
	spec.Path = dir
	warm := Env{CacheDir: t.TempDir()}
	opened(t, &spec, warm)
	if err := os.Mkdir(filepath.Join(dir, "c"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, env := range map[string]Env{"warm": warm, "cold": {CacheDir: t.TempDir()}} {
		if _, _, err := Open(t.Context(), &spec, env); err == nil || !strings.Contains(err.Error(), "class folder c is empty") {
			t.Errorf("%s cache: %v", name, err)
		}
	}
}

func TestSystemFilesAreNotSamples(t *testing.T) {
	files := map[string][]byte{
		"a/1.txt": []byte("x"), "b/1.txt": []byte("y"),
		"a/@eaDir/1.txt/SYNO.txt": []byte("thumbnail"), "#recycle/old.txt": []byte("z"), "lost+found/1.txt": []byte("z"),
		"__MACOSX/a/1.txt": []byte("z"), "$RECYCLE.BIN/1.txt": []byte("z"), "a/1.txt:Zone.Identifier": []byte("z"),
		".ipynb_checkpoints/1-checkpoint.txt": []byte("z"), "b/._1.txt": []byte("z"), "System Volume Information/x.txt": []byte("z"),
	}
	spec := newTextFolder()
	dir := writeTree(t, files)
	for _, path := range []string{dir, filepath.Join(writeTree(t, map[string][]byte{"x.tar": asTar(t, files)}), "x.tar")} {
		spec.Path = path
		train, _ := opened(t, &spec, Env{CacheDir: t.TempDir()})
		if diff := cmp.Diff([]string{"a", "b"}, train.Info().ClassNames); diff != "" || train.Len() != 2 || SkippedText(train) != "" {
			t.Errorf("%s: %d samples, %s, %s", path, train.Len(), diff, SkippedText(train))
		}
	}
}
