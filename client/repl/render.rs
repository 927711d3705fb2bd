//! Renders a diagram's SVG as PNG or PDF. The font is embedded, so the result is the same on every machine.

use std::sync::Arc;

use log::LevelFilter;
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::fontdb::Source;
use resvg::usvg::{Group, Node, Options, Tree};
use svg2pdf::{ConversionOptions, PageOptions};

/// At this resolution 1280×720 pixels are 13⅓×7½ inches, the usual size of a slide.
const DOTS_PER_INCH: f32 = 96.0;

/// A picture whose text is laid out.
pub(crate) struct Drawing {
    tree: Tree,
    /// Whether it has characters that the font lacks; they are drawn as boxes.
    pub(crate) lacks_characters: bool,
}

impl Drawing {
    pub(crate) fn of(svg: &str) -> Result<Self, String> {
        let mut options = Options::default();
        for font in [dejavu::sans::regular(), dejavu::sans::bold()] {
            options.fontdb_mut().load_font_source(Source::Binary(Arc::new(font)));
        }
        // The library would warn at every occurrence of a missing character; the caller warns once.
        let level = log::max_level();
        log::set_max_level(level.min(LevelFilter::Error));
        let tree = Tree::from_str(svg, &options);
        log::set_max_level(level);
        let tree = tree.map_err(|error| error.to_string())?;
        Ok(Self { lacks_characters: lacks_characters(tree.root()), tree })
    }

    /// A PNG file with the SVG's width and height in pixels.
    pub(crate) fn png(&self) -> Result<Vec<u8>, String> {
        let size = self.tree.size().to_int_size();
        let mut pixels = Pixmap::new(size.width(), size.height()).ok_or("the image is too large")?;
        resvg::render(&self.tree, Transform::identity(), &mut pixels.as_mut());
        pixels.encode_png().map_err(|error| error.to_string())
    }

    /// A PDF file of one page, whose text can be selected.
    pub(crate) fn pdf(&self) -> Result<Vec<u8>, String> {
        let page = PageOptions { dpi: DOTS_PER_INCH };
        svg2pdf::to_pdf(&self.tree, ConversionOptions::default(), page).map_err(|error| error.to_string())
    }
}

/// Glyph 0 of a font is its box for unknown characters.
fn lacks_characters(group: &Group) -> bool {
    group.children().iter().any(|node| match node {
        Node::Group(group) => lacks_characters(group),
        Node::Text(text) => {
            text.layouted().iter().flat_map(|span| &span.positioned_glyphs).any(|glyph| glyph.id.0 == 0)
        }
        Node::Path(_) | Node::Image(_) => false,
    })
}
