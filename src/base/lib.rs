//! Small utilities that the crates of Synod share. Not a public interface: depend on `synod`.

pub mod clock;
pub mod logging;
pub mod measure;
pub mod pem;
pub mod shrink;
pub mod sync;
pub mod text;
