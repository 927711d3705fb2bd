//! `synod verify`: says whether what a stopped node keeps on disk is what was written.

use std::io::Write;
use std::process::ExitCode;

use synod::store::verify;

use crate::args::VerifyArgs;
use crate::output;

const WHOLE: u8 = 0;
const DAMAGED: u8 = 1;
const NOT_CHECKED: u8 = 2;

pub(crate) fn run(args: &VerifyArgs) -> ExitCode {
    // The program that started this may not read its output.
    let code = match verify::verify(&args.dir, args.seal.as_deref()) {
        Ok(report) => {
            if let Err(error) = output::write(&report.to_string()) {
                return output::failed(&error, "").into();
            }
            if report.is_whole() { WHOLE } else { DAMAGED }
        }
        Err(error) => {
            _ = writeln!(output::stderr(), "error: not checked: {error}");
            NOT_CHECKED
        }
    };
    ExitCode::from(code)
}
