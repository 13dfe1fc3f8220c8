"""Writes image folders with Pillow, and compares dstrain's decoded pixels with Pillow's."""

import io
import os
import struct
import sys
import zlib
from pathlib import Path

import numpy as np
from PIL import Image, ImageOps

RANDOM = np.random.default_rng(1)


def noise(width, height, mode="RGB"):
    """Noise, so that an error of one pixel in position shows."""
    return Image.frombytes(mode, (width, height), RANDOM.bytes(width * height * len(mode)))


def encoded(image, kind, **options):
    out = io.BytesIO()
    image.save(out, kind, **options)
    return out.getvalue()


def chunk(kind, data):
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


def png(width, height, depth, interlace, rows):
    """An RGB file with options that Pillow cannot write."""
    header = chunk(b"IHDR", struct.pack(">IIBBBBB", width, height, depth, 2, 0, 0, interlace))
    pixels = zlib.compress(b"".join(b"\0" + row for row in rows))
    return b"\x89PNG\r\n\x1a\n" + header + chunk(b"IDAT", pixels) + chunk(b"IEND", b"")


def interlaced(image):
    passes = [(0, 0, 8, 8), (0, 4, 8, 8), (4, 0, 8, 4), (0, 2, 4, 4), (2, 0, 4, 2), (0, 1, 2, 2)]
    pixels = np.asarray(image)
    rows = [r.tobytes() for y, x, dy, dx in [*passes, (1, 0, 2, 1)] for r in pixels[y::dy, x::dx]]
    return png(*image.size, 8, 1, rows)


def exif(orientation, order="MM"):
    data = Image.Exif()
    data.endian = ">" if order == "MM" else "<"
    data[271], data[274] = "camera", orientation
    return data.tobytes()


def write(root, files):
    for name, data in files.items():
        path = Path(root, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)


def variety(root):
    photo, plain = noise(131, 90), encoded(noise(50, 61), "PNG")
    palette, deep = photo.quantize(200), Image.frombytes("I;16", (40, 50), RANDOM.bytes(4000))
    jpegs = [{}, {"quality": 95, "subsampling": 0}, {"subsampling": 1}, {"progressive": True}]
    jpegs += [{"optimize": True}, {"restart_marker_rows": 1}, {"keep_rgb": True}]
    files = {f"a/{i}.jpg": encoded(photo, "JPEG", **options) for i, options in enumerate(jpegs)}
    for mode in "L", "CMYK":
        files[f"a/{mode}.JPEG"] = encoded(noise(70, 99, mode), "JPEG")
    files["a/two frames.jpg"] = encoded(photo, "MPO", save_all=True, append_images=[noise(9, 9)])
    # Too large to be decoded while other threads hold an image.
    large = photo.resize((4000, 3600), Image.Resampling.NEAREST)
    files["a/large.jpg"] = encoded(large, "JPEG", progressive=True)
    for mode in "L", "LA", "RGB", "RGBA":
        files[f"B/{mode}.png"] = encoded(noise(64, 47, mode), "PNG")
    files["B/1.png"] = encoded(photo.convert("1"), "PNG")
    files["B/palette.png"] = encoded(palette, "PNG", optimize=True)
    files["B/palette-4.png"] = encoded(photo.quantize(9), "PNG", bits=4)
    files["B/palette-alpha.png"] = encoded(palette, "PNG", transparency=bytes(range(200)))
    files["B/key.png"] = encoded(noise(40, 40, "L"), "PNG", transparency=7)
    files["B/deep.png"] = encoded(deep, "PNG")
    files["B/deep-rgb.png"] = png(30, 20, 16, 0, [RANDOM.bytes(180) for _ in range(20)])
    files["B/interlaced.png"] = interlaced(photo)
    files["B/gamma.png"] = plain[:33] + chunk(b"gAMA", struct.pack(">I", 100000)) + plain[33:]
    files["B/png-named.jpg"] = files["B/no extension"] = plain
    for width, height in (1, 1), (32, 32), (33, 32), (32, 35), (3, 200), (900, 17), (640, 427):
        files[f"10/{width}x{height}.png"] = encoded(noise(width, height), "PNG")
    for turn in range(1, 9):
        for folder, image in ("wide", noise(102, 64)), ("wide-not", noise(64, 99)):
            files[f"9/{folder}/{turn}.jpg"] = encoded(image, "JPEG", exif=exif(turn))
            files[f"9/{folder}/deeper/{turn}.png"] = encoded(image, "PNG", exif=exif(turn, "II"))
    files["9/z-late.png"] = plain[:-12] + chunk(b"eXIf", exif(6)[6:]) + plain[-12:]
    write(root, files)
    os.symlink("../10", f"{root}/a/linked")
    os.symlink("9/wide", f"{root}/a-b é")


def colours(root, count, *names):
    for name in names:
        for i in range(int(count)):
            image = Image.new("RGB", (24 + i, 24), name.lstrip("="))
            image = Image.blend(image, noise(*image.size), 0.2)
            kind, ending = ("PNG", "png") if i % 2 else ("JPEG", "jpg")
            write(root, {f"{name}/{i}.{ending}": encoded(image, kind)})


def others(root):
    files = {f"a.{kind}": encoded(noise(9, 9), kind) for kind in ("webp", "gif", "bmp", "tiff")}
    files["webp-named.jpg"] = files["a.webp"]
    files["a.heic"] = b"\0\0\0\x18ftypheic\0\0\0\0mif1heic"
    files["a.csv"] = b"BMI,age,height\n"
    write(root, files)


def broken(root):
    jpeg, plain = encoded(noise(64, 64), "JPEG"), encoded(noise(64, 64), "PNG")
    progressive = encoded(noise(64, 64), "JPEG", progressive=True)
    size = jpeg.index(b"\xff\xc0") + 5
    # An empty scan of one coefficient, which may be repeated: all 64 blocks end at once.
    grey = encoded(Image.new("L", (64, 64)), "JPEG", progressive=True)
    first = grey.index(b"\xff\xc4", grey.index(b"\xff\xda"))
    scan = bytearray(grey[first : grey.index(b"\xff\xc4", first + 2)])
    scan[scan.index(b"\xff\xda") + 9] = 0
    files = {
        "cut.jpg": jpeg[:-300],
        "cut-progressive.jpg": progressive[:-300],
        "cut.png": plain[:-300],
        "long-exif.png": plain[:33] + b"\x7f\0\0\0eXIfMM" + plain[33:],
        "hole.jpg": jpeg[:1000] + jpeg[-300:],
        "flipped.png": plain[:500] + bytes([plain[500] ^ 1]) + plain[501:],
        "empty.jpg": b"",
        "huge.jpg": jpeg[:size] + struct.pack(">HH", 60000, 60000) + jpeg[size + 4 :],
        "huge.png": png(2000000000, 2000000000, 8, 1, [b"\0"]),
        "scans.jpg": grey[:first] + bytes(scan) * 1001 + b"\xff\xd9",
    }
    write(root, files)


def expected(path, size, channels, background):
    """Returns the sample, and the tolerance: transposition changes the order of rounding."""
    with Image.open(path) as stored:
        stored.load()
        tolerance = int(stored.getexif().get(274, 1) >= 5)
        image = ImageOps.exif_transpose(stored)
    if image.mode == "I;16":  # Pillow's own conversion clips at 255
        image = Image.fromarray((np.asarray(image) >> 8).astype(np.uint8))
    if image.has_transparency_data:
        behind = Image.new("RGBA", image.size, background)
        image = Image.alpha_composite(behind, image.convert("RGBA"))
    image = image.convert("RGB").convert("L" if channels == 1 else "RGB")
    width, height = (size * side // min(image.size) for side in image.size)
    left, top = round((width - size) / 2), round((height - size) / 2)
    image = image.resize((width, height), Image.Resampling.BILINEAR)
    pixels = np.asarray(image.crop((left, top, left + size, top + size)), int)
    return pixels.reshape(size, size, channels).transpose(2, 0, 1), tolerance


def compare(root, cache, size, channels, background):
    """Checks the newest pack in the cache."""
    size, channels = int(size), int(channels)
    files = sorted((p for p in Path(cache).rglob("*") if p.is_file()), key=os.path.getctime)
    pack = [data for data in map(Path.read_bytes, files) if data.startswith(b"dstrain images")][-1]
    listed = [
        (os.path.join(folder, name), label)
        for label, top in enumerate(sorted(os.listdir(root)))
        for folder, _, names in sorted(os.walk(f"{root}/{top}", followlinks=True))
        for name in sorted(names)
    ]
    assert struct.unpack_from("<I", pack, 28)[0] == len(listed)
    samples = np.frombuffer(pack, np.uint8, len(listed) * channels * size * size, 64)
    labels = struct.unpack_from(f"<{len(listed)}I", pack, 64 + samples.size)
    assert list(labels) == [label for _, label in listed]
    for (path, _), sample in zip(listed, samples.reshape(-1, channels, size, size)):
        pixels, tolerance = expected(path, size, channels, background)
        error = np.abs(pixels - sample).max()
        assert error <= tolerance, f"{path} differs by {error}"


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
