package dataset

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// recordedImages returns the files that Pillow has written for the tests of package image.
func recordedImages(t *testing.T) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("picture", "testdata", "kinds.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name string
		File []byte
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, c := range cases {
		files[c.Name] = c.File
	}
	return files
}

// phone is a folder with photos of several kinds, two places for validation, thumbnails and a corrupt file.
func phone(t *testing.T) string {
	t.Helper()
	files, of := map[string][]byte{}, recordedImages(t)
	for name, kind := range map[string]string{
		"train/a/1.jpg": "jpeg turned 6", "train/a/2.png": "png turned", "train/a/3.webp": "webp lossless", "train/a/@eaDir/1.png": "png turned",
		"train/b/1.jpeg": "jpeg turned 3", "train/b/2.JPG": "jpeg not interleaved", "train/b/3.gif": "gif", "train/b/4.jpg": "jpeg without end",
		"valid/a/1.jpg": "jpeg turned 1", "valid/b/1.jpg": "jpeg turned 2", "val/a/1.jpg": "jpeg turned 4", "val/b/1.jpg": "jpeg turned 5",
	} {
		if files[name] = of[kind]; files[name] == nil {
			t.Fatalf("no file is called %q", kind)
		}
	}
	return writeTree(t, files)
}

// The fingerprints were printed by the first release, d352bc2, for the same files.
func TestRunsOfTheFirstReleaseKeepTheirImages(t *testing.T) {
	spec := smallImages(phone(t))
	spec.Size, spec.OnBroken = []int{7, 5}, "skip"
	train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: numerics.Released})
	a, b := train.Fingerprint(), test.Fingerprint()
	if hexOf(a) != "eaa24e16e1be232e4a4a2671f5caa1c17b6e6a767d38aba966c3f7aa99fee50f" ||
		hexOf(b) != "ab65c8252f7a351eaf02d68bf91308447a0e7770454d352564afbf5346d972cd" {
		t.Errorf("%d samples %x, %d samples %x", train.Len(), a, test.Len(), b)
	}
	if s := train.Info().Preprocess.Image; s.Numerics != 0 {
		t.Errorf("predictions read images by rules %d", s.Numerics)
	}
}

func TestImagesOfPhonesAreReadOrReported(t *testing.T) {
	dir := phone(t)
	for name, content := range map[string]string{
		"train/a/4.HEIC": "\x00\x00\x00\x18ftypheic\x00\x00\x00\x00", "train/b/5.jpg": "\x00\x00\x00\x18ftypheic\x00\x00\x00\x00",
		"train/b/6.NEF": "MM\x00*\x00\x00\x00\x08", "notes.txt": "no image",
	} {
		if err := os.WriteFile(filepath.Join(dir, filepath.FromSlash(name)), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	spec := smallImages(dir)
	train, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	if train.Len() != 9 || HeldOut(train) != 2 {
		t.Errorf("%d samples, %d of them for validation; want 9 and 2", train.Len(), HeldOut(train))
	}
	got := SkippedText(train)
	for _, want := range []string{
		"HEIC images, an unsupported format: convert them to JPEG or PNG (2, such as train/a/4.HEIC)",
		"raw images, an unsupported format: convert them to JPEG or PNG (1, such as train/b/6.NEF)",
		"files that are not images .txt (1, such as notes.txt)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestAClassOfFormatsThatAreNotReadIsAnError(t *testing.T) {
	good := recordedImages(t)["bmp"]
	spec := smallImages(writeTree(t, map[string][]byte{"a/1.bmp": good, "b/1.bmp": good, "c/1.heic": []byte("\x00\x00\x00\x18ftypheic\x00\x00\x00\x00")}))
	_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
	want := "class folder c has no readable images, only HEIC images, an unsupported format"
	if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "classes: [a, b]") {
		t.Errorf("got %v, want %q", err, want)
	}
}
