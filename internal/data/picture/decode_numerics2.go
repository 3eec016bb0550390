package picture

import "fmt"

// decodeNumerics2 is Decode for numerics version 2: only JPEG and PNG, without repair or EXIF orientation.
func (s Steps) decodeNumerics2(file, dst []byte) error {
	if len(file) == 0 {
		return errEmpty
	}
	format := formatOf(file)
	if format != "JPEG" && format != "PNG" {
		return fmt.Errorf("offset 0: neither JPEG nor PNG: it starts with % x", file[:min(len(file), 4)])
	}
	img, err := decoders[format].decode(file)
	if err != nil {
		return err
	}
	src, err := s.rows(img)
	if err != nil {
		return err
	}
	return transform(s, dst, src.w, src.h, upright, func(w, h int) []byte { return s.resize(src, w, h) })
}
