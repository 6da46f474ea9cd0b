//! Import requests, which upload a database page by page.

use bytes::Bytes;
use ferrolite_sql::convert::ConversionOptions;
use ferrolite_wire::Response;

use super::Connection;
use crate::sessions::failure::Failure;
use crate::sessions::import::FileInfo;
pub(super) use crate::sessions::import::{Import, ImportPreparation};

fn no_import() -> Failure {
    Failure::misuse("no import is in progress")
}

impl Connection {
    pub(super) async fn begin_import(
        &mut self,
        name: String,
        page_size: u64,
        pages: u64,
        replace: bool,
    ) -> Result<Response, Failure> {
        self.import = None;
        self.preparing = None;
        self.wait_until_serving().await?;
        let announced = FileInfo {
            page_size,
            pages,
            replaces: replace,
        };
        let (handle, options) = (&self.context.handle, self.context.settings());
        self.import = Some(Import::begin(handle, &name, announced, options.busy_timeout).await?);
        Ok(Response::Empty)
    }

    pub(super) async fn import_pages(
        &mut self,
        first_page: u64,
        pages: &Bytes,
    ) -> Result<Response, Failure> {
        // Taken out, so that a failure below drops the import, which abandons it.
        let mut import = self.import.take().ok_or_else(no_import)?;
        import.take(first_page, pages).await?;
        self.import = Some(import);
        Ok(Response::Empty)
    }

    /// Starts or polls the validation and conversion of the import. Responds promptly with the completed and total
    /// work. The import can be committed once the two are equal.
    pub(super) async fn prepare_import(
        &mut self,
        lossy: bool,
        without: Vec<String>,
    ) -> Result<Response, Failure> {
        if let Some(import) = self.import.take_if(|import| !import.is_ready()) {
            self.preparing = Some(ImportPreparation::begin(
                import,
                ConversionOptions { lossy, without },
            )?);
        }
        let (mut done, mut total) = (1, 1);
        if let Some(mut preparing) = self.preparing.take() {
            match preparing.look().await? {
                Ok(import) => self.import = Some(import),
                Err(progress) => {
                    (done, total) = progress;
                    self.preparing = Some(preparing);
                }
            }
        } else if self.import.is_none() {
            return Err(no_import());
        }
        Ok(Response::Result {
            last_insert_id: total,
            rows_affected: done,
        })
    }

    /// Like [`prepare_import`](Self::prepare_import), but responds with the import's notes once it is ready.
    pub(super) async fn convert_import(
        &mut self,
        lossy: bool,
        skip_unsupported: bool,
        without: Vec<String>,
    ) -> Result<Response, Failure> {
        if let Some(import) = &mut self.import {
            import.skips_unsupported = skip_unsupported;
        }
        let progress = self.prepare_import(lossy, without).await?;
        let ready = self.import.as_ref();
        Ok(ready.map_or(progress, |import| Response::Notes(import.notes.clone())))
    }

    pub(super) async fn commit_import(&mut self) -> Result<Response, Failure> {
        let import = match (self.import.take(), self.preparing.take()) {
            (Some(import), _) => import,
            (None, Some(preparing)) => preparing.end().await?,
            (None, None) => return Err(no_import()),
        };
        import.commit(self.access.name().await).await?;
        Ok(Response::Empty)
    }
}
