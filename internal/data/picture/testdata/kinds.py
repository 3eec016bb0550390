"""Records what Pillow makes of files as cameras, scanners and programs write them, for the tests of package picture.

    python3 -m venv venv && venv/bin/pip install pillow     # and jpegtran, of libjpeg-turbo
    venv/bin/python internal/data/picture/testdata/kinds.py > internal/data/picture/testdata/kinds.json

Each case is a file and the pixels of ImageOps.exif_transpose(Image.open(file)).convert("RGB"). A JPEG without its end is
compared with the whole one, since Pillow rejects it.
"""

import base64
import io
import json
import struct
import subprocess
import sys
import tempfile

from PIL import Image, ImageOps

W, H = 19, 13
cases = []


def encode(b):
    return base64.b64encode(b).decode()


def add(name, file, like=None):
    with Image.open(io.BytesIO(like or file)) as img:
        want = ImageOps.exif_transpose(img).convert("RGB")
    cases.append({"name": name, "width": want.width, "height": want.height, "file": encode(file), "want": encode(want.tobytes())})


def save(img, fmt, **options):
    b = io.BytesIO()
    img.save(b, fmt, **options)
    return b.getvalue()


def jpegtran(b, *args):
    return subprocess.run(["jpegtran", *args], input=b, capture_output=True, check=True).stdout


def turned(value):
    exif = Image.Exif()
    exif[0x0112] = value
    return exif


def segment(b, mark):
    """Returns the place of a segment of a JPEG and that of the next one."""
    at = b.index(mark)
    return at, at + 2 + int.from_bytes(b[at + 2:at + 4], "big")


rgb = Image.new("RGB", (W, H))
for y in range(H):
    for x in range(W):
        rgb.putpixel((x, y), (x * 255 // W, 200 if x > W // 2 else 40, y * 255 // H))
gray, palette, fax = rgb.convert("L"), rgb.quantize(32), rgb.convert("1")
alpha = rgb.convert("RGBA")
alpha.putalpha(gray)
jpeg = save(rgb, "JPEG", quality=92, subsampling=0)

for value in range(1, 10):  # 9 is none
    add(f"jpeg turned {value}", save(rgb, "JPEG", quality=92, subsampling=0, exif=turned(value)))
add("png turned", save(rgb, "PNG", exif=turned(6)))
add("webp turned", save(rgb, "WEBP", lossless=True, exif=turned(8)))
add("tiff turned", save(rgb, "TIFF", tiffinfo={274: 6}))

cmyk = save(rgb.convert("CMYK"), "JPEG", quality=95)
at, end = segment(cmyk, b"\xff\xee")
add("jpeg cmyk without Adobe's segment", cmyk[:at] + cmyk[end:])
add("jpeg ycck", cmyk[:at + 15] + b"\2" + cmyk[at + 16:])
with tempfile.NamedTemporaryFile("w") as scans:
    scans.write("0;\n1;\n2;\n")
    scans.flush()
    add("jpeg not interleaved", jpegtran(jpeg, "-scans", scans.name))
add("jpeg without end", jpeg[:-2], jpeg)
add("jpeg with half its end", jpeg[:-1], jpeg)
bare = jpeg
while b"\xff\xc4" in bare:
    at, end = segment(bare, b"\xff\xc4")
    bare = bare[:at] + bare[end:]
add("jpeg without Huffman tables", bare)

add("webp lossy", save(gray.convert("RGB"), "WEBP", quality=95))
add("webp lossy with alpha", save(Image.merge("RGBA", [gray] * 4), "WEBP", quality=95))
add("webp lossless", save(alpha, "WEBP", lossless=True, exact=True))
add("webp animated", save(rgb, "WEBP", lossless=True, save_all=True, append_images=[gray.convert("RGB")]))

add("gif", save(palette, "GIF"))
add("gif transparent", save(palette, "GIF", transparency=3))
add("gif animated", save(palette, "GIF", save_all=True, append_images=[gray.quantize(8)]))
part = bytearray(save(palette.crop((2, 3, 9, 10)), "GIF", interlace=0))
part[6:10] = struct.pack("<HH", W, H)
frame = part.index(b",", 13 + 3 * (2 << (part[10] & 7)))
part[frame + 1:frame + 5] = struct.pack("<HH", 2, 3)
add("gif whose frame is smaller", bytes(part))

add("bmp", save(rgb, "BMP"))
add("bmp palette", save(palette, "BMP"))
add("bmp 1 bit", save(fax, "BMP"))
for compression in ["tiff_lzw", "tiff_adobe_deflate", "packbits"]:
    add(compression, save(rgb, "TIFF", compression=compression))
add("tiff gray", save(gray, "TIFF"))
add("tiff pages", save(rgb, "TIFF", save_all=True, append_images=[gray]))
scan = save(fax, "TIFF", compression="group4")
add("tiff fax, black is 0", scan)
add("tiff fax, white is 0", scan.replace(struct.pack("<HHIHH", 262, 3, 1, 1, 0), struct.pack("<HHIHH", 262, 3, 1, 0, 0)))

json.dump(cases, sys.stdout, indent=0)
print()
