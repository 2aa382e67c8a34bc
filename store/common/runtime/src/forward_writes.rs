//! Saves boilerplate in wrappers of a connection that do not change outgoing data.

/// Implements `AsyncWrite` for `$wrapper<C>` by forwarding to its field `connection: C`.
/// An optional second argument names a method of the wrapper, which gets the number of bytes of each write.
#[macro_export]
macro_rules! forward_writes {
    ($wrapper:ident $(, $count:ident)?) => {
        impl<C: ::tokio::io::AsyncWrite + Unpin> ::tokio::io::AsyncWrite for $wrapper<C> {
            fn poll_write(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                let written = Pin::new(&mut self.connection).poll_write(context, bytes);
                $(if let Poll::Ready(Ok(bytes)) = written {
                    self.$count(bytes);
                })?
                written
            }

            fn poll_write_vectored(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                slices: &[io::IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                let written = Pin::new(&mut self.connection).poll_write_vectored(context, slices);
                $(if let Poll::Ready(Ok(bytes)) = written {
                    self.$count(bytes);
                })?
                written
            }

            fn is_write_vectored(&self) -> bool {
                self.connection.is_write_vectored()
            }

            fn poll_flush(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                Pin::new(&mut self.connection).poll_flush(context)
            }

            fn poll_shutdown(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                Pin::new(&mut self.connection).poll_shutdown(context)
            }
        }
    };
}
