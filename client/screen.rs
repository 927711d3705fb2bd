//! The terminal on stdout: its size, word wrapping and the pager.

use std::env;
use std::io::{self, IsTerminal, Write};
use std::process::{Command, Stdio};

use synod::lab::explain::{WIDTH, wrap};
use synod::protocol::text::escape_controls;
use unicode_width::UnicodeWidthStr;

/// The columns and rows; `None` if stdout is not a terminal, or has no size.
fn size() -> Option<(usize, usize)> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then(|| (size.ws_col.into(), size.ws_row.into()))
}

/// The columns that pictures and paragraphs may fill; 80 in a file or a pipe.
pub(crate) fn width() -> usize {
    size().map_or(WIDTH, |(columns, _)| columns)
}

/// Wraps a sentence at word boundaries, so that the terminal does not break it inside a word. Lines whose spacing
/// matters, such as table rows, are not wrapped. Nothing is wrapped if stdout is a file or a pipe.
pub(crate) fn wrapped(line: &str) -> String {
    let is_sentence = || line.trim_start().split(' ').eq(line.split_whitespace());
    match size() {
        Some((columns, _)) if line.width() > columns && is_sentence() => wrap(line, columns).join("\n"),
        _ => line.to_owned(),
    }
}

/// Lays out text beside a label. On a terminal the text is word-wrapped with a hanging indent.
pub(crate) fn labelled(label: &str, text: &str) -> Vec<String> {
    let Some((columns, _)) = size() else { return vec![format!("{label}{text}")] };
    let indent = label.chars().count();
    let lines = wrap(text, columns.saturating_sub(indent)).into_iter().enumerate();
    lines.map(|(at, line)| format!("{:indent$}{line}", if at == 0 { label } else { "" })).collect()
}

/// Shows lines in `$PAGER`, or else in `less` or `more`, if they do not fit on the screen. Returns whether it did.
pub(crate) fn page(lines: &[String]) -> bool {
    if !io::stdin().is_terminal() || size().is_none_or(|(_, rows)| lines.len() < rows) {
        return false;
    }
    let text = format!("{}\n", escape_controls(&lines.join("\n")));
    match env::var("PAGER") {
        Ok(pager) => !pager.trim().is_empty() && show(Command::new("sh").args(["-c", &pager]), &text),
        // With -X the text stays on the screen, above the next prompt.
        Err(_) => show(Command::new("less").arg("-X"), &text) || show(&mut Command::new("more"), &text),
    }
}

fn show(pager: &mut Command, text: &str) -> bool {
    let Ok(mut child) = pager.env("LESSCHARSET", "utf-8").stdin(Stdio::piped()).spawn() else { return false };
    // The reader may quit before the end.
    _ = child.stdin.take().map(|mut stdin| stdin.write_all(text.as_bytes()));
    // A shell exits with these codes if it cannot run the program.
    child.wait().is_ok_and(|status| !matches!(status.code(), Some(126 | 127)))
}
