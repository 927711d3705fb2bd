//! The output of `synod export`.

pub(crate) const HEADER: &str = r#"{"synod_export":"begin","version":3}"#;
pub(crate) const END: &str = r#"{"synod_export":"end"}"#;

/// The lines between the marks of an export, which must be complete.
#[track_caller]
pub(crate) fn records(export: &str) -> String {
    let records = export.strip_prefix(&format!("{HEADER}\n")).and_then(|rest| rest.strip_suffix(&format!("{END}\n")));
    records.unwrap_or_else(|| panic!("the export is incomplete: {export:.500}")).to_owned()
}
