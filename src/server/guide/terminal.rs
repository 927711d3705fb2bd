//! Renders a chapter as plain text that fits a terminal.

use pulldown_cmark::{Event, HeadingLevel, Tag, TagEnd};
use synod_lab::explain::{WIDTH, wrap};

/// The line width; code blocks are not wrapped.
pub(super) const COLUMNS: usize = WIDTH - 1;

/// Writes the text of a chapter. Ends in a line feed.
pub(super) fn draw<'a>(events: impl Iterator<Item = Event<'a>>) -> String {
    let mut renderer = Renderer::default();
    events.for_each(|event| renderer.event(event));
    renderer.text.truncate(renderer.text.trim_end().len());
    renderer.text.push('\n');
    renderer.text
}

#[derive(Default)]
struct Renderer {
    text: String,
    /// The text of the open block, such as a paragraph or a cell.
    block: String,
    is_code: bool,
    /// The stack of open lists, each with the number of its next item if it is ordered.
    lists: Vec<Option<u64>>,
    /// The indent of each open list item.
    indents: Vec<usize>,
    /// The bullet or number for the next line, if it begins an item.
    marker: String,
    /// The chapter or address that the open link leads to.
    link: Option<String>,
    /// The first row of the open table.
    heads: Vec<String>,
    /// The cells of the open row.
    cells: Vec<String>,
    is_row: bool,
}

impl Renderer {
    fn event(&mut self, event: Event<'_>) {
        match event {
            Event::Start(tag) => self.open(tag),
            Event::End(tag) => self.close(tag),
            Event::Text(text) if self.is_code => {
                for line in text.lines() {
                    self.line(if line.is_empty() { "" } else { "    " }, line);
                }
            }
            // A row's first cell is its heading, so code in it needs no quotes.
            Event::Code(code) if self.is_row && self.cells.is_empty() => self.block.push_str(&code),
            Event::Code(code) => self.block.extend(["'", &*code, "'"]),
            Event::Text(text) => self.block.push_str(&text),
            Event::SoftBreak | Event::HardBreak => self.block.push(' '),
            _ => {}
        }
    }

    fn open(&mut self, tag: Tag<'_>) {
        match tag {
            Tag::List(first) => {
                self.flush();
                self.lists.push(first);
            }
            Tag::Item => {
                self.marker = match self.lists.last_mut() {
                    Some(Some(next)) => {
                        *next += 1;
                        format!("{}. ", *next - 1)
                    }
                    _ => "- ".to_owned(),
                };
                self.indents.push(self.indents.last().unwrap_or(&0) + self.marker.len());
            }
            Tag::CodeBlock(_) => {
                self.flush();
                self.is_code = true;
            }
            Tag::TableHead | Tag::TableRow => self.is_row = true,
            Tag::Link { dest_url, .. } if !dest_url.starts_with('#') => {
                self.link = Some(match super::linked_chapter(&dest_url) {
                    Some(chapter) => format!("help {}", chapter.name),
                    None => super::linked_source(&dest_url).unwrap_or(&*dest_url).to_owned(),
                });
            }
            _ => {}
        }
    }

    fn close(&mut self, tag: TagEnd) {
        match tag {
            TagEnd::Paragraph => {
                self.flush();
                self.blank_line();
            }
            TagEnd::Heading(level) => self.heading(level),
            TagEnd::Item => {
                self.flush();
                self.indents.pop();
            }
            TagEnd::List(_) => {
                self.lists.pop();
                self.blank_line();
            }
            TagEnd::Table => self.blank_line(),
            TagEnd::CodeBlock => {
                self.is_code = false;
                self.blank_line();
            }
            TagEnd::TableCell => self.cells.push(std::mem::take(&mut self.block)),
            TagEnd::TableHead => {
                self.is_row = false;
                self.heads = std::mem::take(&mut self.cells);
            }
            TagEnd::TableRow => self.row(),
            TagEnd::Link => {
                if let Some(link) = self.link.take().filter(|link| !self.block.ends_with(link)) {
                    self.block.push_str(&format!(" ({link})"));
                }
            }
            _ => {}
        }
    }

    fn heading(&mut self, level: HeadingLevel) {
        let title = std::mem::take(&mut self.block);
        let marker = if level == HeadingLevel::H1 { "=" } else { "-" };
        self.line("", &title);
        self.line("", &marker.repeat(title.chars().count()));
        self.blank_line();
    }

    /// Renders a table row as paragraphs: the first cell unindented, and every other cell indented below it.
    fn row(&mut self) {
        self.is_row = false;
        let cells = std::mem::take(&mut self.cells);
        for (at, cell) in cells.iter().enumerate().filter(|(_, cell)| !cell.is_empty()) {
            let text = match self.heads.get(at) {
                // Label a cell with its column heading only if the table has more than two columns.
                Some(head) if at > 0 && cells.len() > 2 && !head.is_empty() => format!("{head}: {cell}"),
                _ => cell.clone(),
            };
            self.paragraph(if at == 0 { 2 } else { 6 }, &text);
        }
    }

    /// Writes the text of the open block.
    fn flush(&mut self) {
        let text = std::mem::take(&mut self.block);
        if text.is_empty() {
            return;
        }
        let indent = self.indents.last().copied().unwrap_or_default();
        let begin = self.text.len() + indent;
        self.paragraph(indent, &text);
        let marker = std::mem::take(&mut self.marker);
        self.text.replace_range(begin - marker.len()..begin, &marker);
    }

    fn paragraph(&mut self, indent: usize, text: &str) {
        let indented = format!("{}{text}", " ".repeat(indent));
        wrap(&indented, COLUMNS).iter().for_each(|line| self.line("", line));
    }

    fn line(&mut self, before: &str, line: &str) {
        self.text.extend([before, line, "\n"]);
    }

    /// Ensures that the output ends with one blank line. Does nothing inside a list.
    fn blank_line(&mut self) {
        if self.lists.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }
}
