package picture

import (
	"bytes"
	"image"
	"image/jpeg"
	"strings"
	"testing"
)

func TestTheSubsamplingThatReleasedRunsSkippedIsRefused(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	if err := jpeg.Encode(&b, image.NewRGBA(image.Rect(0, 0, 8, 8)), nil); err != nil {
		t.Fatal(err)
	}
	for factors, isRefused := range map[[3]byte]bool{
		{0x22, 0x11, 0x11}: false, {0x42, 0x21, 0x21}: false,
		{0x14, 0x11, 0x11}: true, {0x22, 0x21, 0x11}: true, {0x11, 0x22, 0x22}: true,
	} {
		file := insert(b.Bytes(), 0xe1, []byte("\xff\xc0 a thumbnail has markers too"))
		frame := frameHeader(file)
		frame[7], frame[10], frame[13] = factors[0], factors[1], factors[2]
		_, _, _, err := Size(file)
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "subsampling") {
			t.Errorf("the factors %x give the error %v", factors, err)
		}
	}
}
