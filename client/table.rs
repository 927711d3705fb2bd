//! Lays out tables. The output is linear in the size of the cells, however long one of them is.

use unicode_width::UnicodeWidthStr;

/// The maximum width of a column. A longer cell does not widen its column; it only shifts the rest of its own row.
const MAX_COLUMN_WIDTH: usize = 120;

const GAP: &str = "   ";

/// The lines of a table whose cells are single lines. The columns in `numbers` are right-aligned.
pub(crate) fn lines(header: &[String], numbers: &[usize], rows: &[Vec<String>]) -> Vec<String> {
    let column_width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain(header.get(column));
        cells.map(|cell| cell.width()).filter(|width| *width <= MAX_COLUMN_WIDTH).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..header.len()).map(column_width).collect();
    let line = |row: &[String]| {
        let cells = row.iter().zip(&widths).enumerate().map(|(column, (cell, width))| {
            let padding = " ".repeat(width.saturating_sub(cell.width()));
            if numbers.contains(&column) { format!("{padding}{cell}") } else { format!("{cell}{padding}") }
        });
        format!("│ {} │", cells.collect::<Vec<_>>().join(GAP))
    };
    let inner = widths.iter().sum::<usize>() + GAP.len() * widths.len().saturating_sub(1) + 2;
    let mut lines = vec![format!("┌{}┐", "─".repeat(inner)), line(header), format!("╞{}╡", "═".repeat(inner))];
    lines.extend(rows.iter().map(|row| line(row)));
    lines.push(format!("└{}┘", "─".repeat(inner)));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(key: &str, value: &str) -> Vec<String> {
        vec![key.to_owned(), value.to_owned()]
    }

    #[test]
    fn columns_are_aligned_by_display_width() {
        let table = lines(&row("key", "n"), &[1], &[row("日本", "5"), row("a", "100")]);
        assert_eq!(
            table,
            [
                "┌────────────┐",
                "│ key      n │",
                "╞════════════╡",
                "│ 日本     5 │",
                "│ a      100 │",
                "└────────────┘"
            ]
        );
    }

    #[test]
    fn overlong_cell_is_not_truncated_and_does_not_widen_other_rows() {
        let long = "x".repeat(60_000);
        for long_row in [row(&long, "1"), row("k", &long)] {
            let mut rows = vec![row("k", "1"); 1000];
            rows.push(long_row);
            let text = lines(&row("key", "value"), &[1], &rows).join("\n");
            assert!(text.contains(&long) && text.len() < 90_000, "{}", text.len());
        }
    }
}
