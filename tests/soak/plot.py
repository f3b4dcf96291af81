"""Draws the samples as an SVG image, with one chart for each figure."""

from collections.abc import Iterator, Sequence

from .step import MONTHS, YEAR_DAYS
from .verdict import BASE_MONTH, Figure, Sample, compare

WIDTH = 720
HEIGHT = 130
MARGIN = 60
ROW_HEIGHT = HEIGHT + 80
NODES = {"node 1, never killed": "#0072b2", "node 2": "#e69f00", "node 3": "#009e73"}


def plot(samples: Sequence[Sample]) -> str:
    size = f'width="{WIDTH + 2 * MARGIN}" height="{len(Figure) * ROW_HEIGHT + MARGIN}"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">', f'<rect {size} fill="white"/>']
    lines += [f'<text x="{MARGIN + 150 * index}" y="20" fill="{colour}">{name}</text>' for index, (name, colour) in enumerate(NODES.items())]
    for row, figure in enumerate(Figure):
        lines += [f'<g transform="translate({MARGIN} {(row + 1) * ROW_HEIGHT - HEIGHT})">', *_chart(figure, samples), "</g>"]
    return "\n".join([*lines, "</svg>\n"])


def _chart(figure: Figure, samples: Sequence[Sample]) -> Iterator[str]:
    comparisons = [comparison for comparison in compare(samples) if comparison.figure == figure]
    for index, comparison in enumerate(comparisons):
        yield f'<text y="{16 * index - 24}" fill="{"black" if comparison.passes else "#c00"}">{comparison}</text>'

    month_width = WIDTH / MONTHS
    for month in range(1, MONTHS + 1):
        fill = "#eee" if month in (BASE_MONTH, MONTHS) else "none"
        yield f'<rect x="{(month - 1) * month_width}" width="{month_width}" height="{HEIGHT}" fill="{fill}" stroke="#ddd"/>'
        yield f'<text x="{(month - 0.5) * month_width}" y="{HEIGHT + 16}" text-anchor="middle">{month}</text>'

    top = 1.1 * max([1, *(value for sample in samples for value in sample.values[figure])])
    for share in 0, 0.5, 1:
        yield f'<text x="-6" y="{HEIGHT * (1 - share) + 4}" text-anchor="end">{top * share:.1f}</text>'
    for node, colour in enumerate(NODES.values()):
        points = [f"{WIDTH * sample.day / YEAR_DAYS:.1f},{HEIGHT * (1 - sample.values[figure][node] / top):.1f}" for sample in samples]
        yield f'<polyline points="{" ".join(points)}" fill="none" stroke="{colour}" stroke-width="2"/>'
