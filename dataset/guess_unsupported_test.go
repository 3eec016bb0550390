package dataset

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnsupportedDataIsNamed(t *testing.T) {
	file := func(name, text string) map[string][]byte { return map[string][]byte{name: []byte(text)} }
	files := func(names string) map[string][]byte {
		all := map[string][]byte{}
		for name := range strings.FieldsSeq(names) {
			all[name] = []byte("1")
		}
		return all
	}
	array := func(shape string, size int) []byte {
		return append(npyHead("|u1", "("+shape+")"), bytes.Repeat([]byte{0, 1, 2}, size/3)...)
	}
	for _, c := range []struct {
		files  map[string][]byte
		target string
		want   string // "" for data that only resembles an unsupported kind
	}{
		{file("a.arff", "% plants\n@RELATION plants\n@ATTRIBUTE h numeric\n@DATA\n1\n"), "h", "ARFF"},
		{file("a.txt", "-1 1:0.87 2:0.45\n+1 1:0.18 3:1e-2\n"), "", "LIBSVM"},
		{file("a.txt", "__label__good __label__short a fine film\n__label__bad a dull film\n"), "", "fastText"},
		{file("a.txt", "EU NNP B-ORG\nrejects VBZ O\n. . O\n\nPeter NNP B-PER\n"), "", "CoNLL"},
		{file("a.conllu", "# text = Dogs bark\n1\tDogs\tdog\tNOUN\tNNS\t_\t2\tnsubj\t_\t_\n"), "", "CoNLL"},
		{files("yes/1.wav no/1.WAV no/2.flac README.txt"), "", "audio"},
		{file("a.csv", fortyRows("file,label\n", "clips/%d-%[3]d.mp3,kind %[2]d")), "", "audio"},
		{files("run/1.mp4 walk/1.mp4"), "", "video"},
		{files("images/1.jpg images/2.jpg masks/1.png masks/2.png"), "", "segmentation"},
		{files("a/1.png a/1_mask.png b/2.png b/2_mask.png"), "", "segmentation"},
		{file("a.csv", fortyRows("image,mask\n", "%d-%d-%d.jpg,%[1]d-%[2]d-%[3]d.png")), "mask", "segmentation"},
		{map[string][]byte{"x.npy": array("3,4,4,1", 48), "y.npy": array("3,4,4", 48)}, "", "segmentation"},
		{map[string][]byte{"x.npy": array("3,5", 15), "y.npy": array("3,5", 15)}, "", "each step"},
		{files("images/train/1.jpg images/train/2.jpg labels/train/1.txt labels/train/2.txt"), "", "object detection"},
		{file("a.csv", fortyRows("date,level\n", "2024-01-1%d,%d.%d")), "", "time series"},
		{file("a.csv", fortyRows("Year,level\n", "200%d,%d.%d")), "level", "time series"},
		{file("a.txt", fortyRows("", "%d.%d%d")), "", "time series"},

		{file("a.txt", "12 30:45 was the time of the race.\n13 minutes later it rained.\n"), "", ""},
		{file("a.csv", fortyRows("file,tempo,genre\n", "%d-%[3]d.wav,%[3]d,kind %[2]d")), "", ""},
		{file("a.csv", fortyRows("year,rain,level\n", "200%d,%d,%d.5")), "", ""},
		{files("masks/1.png masks/2.png no_masks/1.png no_masks/2.png"), "", ""},
		{files("cat/1.png cat/2.png dog/1.png dog/2.png labels/names.txt"), "", ""},
	} {
		path := writeTree(t, c.files)
		for name := range c.files {
			if len(c.files) == 1 {
				path = filepath.Join(path, name)
			}
		}
		_, err := GuessSpec(t.Context(), path, Hints{Target: c.target}, Env{CacheDir: t.TempDir()})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "does not support")) {
			t.Errorf("%.60q: got %v, want %q", c.files, err, c.want)
		}
	}
}
