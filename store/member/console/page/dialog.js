// Modal forms.

/** @import { Child } from "./dom.js" */
import { block, button, element, problem, toolbar } from "./dom.js";

/**
 * Shows a form until `submit` succeeds or the user cancels. After an error, the form keeps its input.
 * @param {{ title: string, content: Child[], action: string, required?: boolean, submit: () => Promise<void> }} form
 * @returns {Promise<void>}
 */
export function ask({ title, content, action, required = false, submit }) {
  const dialog = element("dialog", { ariaLabel: title });
  const failure = block();
  const confirm = element("button", { type: "submit" }, action);
  confirm.onclick = (event) => {
    // Ignore the second click of a double click. It would submit again before the user has read a conflict warning.
    if (event.detail > 1) event.preventDefault();
  };
  const buttons = toolbar(!required && button("Cancel", () => dialog.close()), confirm);
  const form = element("form", {}, element("h2", {}, title), ...content, failure, buttons);
  form.onsubmit = async (event) => {
    event.preventDefault();
    confirm.disabled = true;
    failure.replaceChildren();
    try {
      await submit();
      dialog.close("done");
    } catch (error) {
      failure.append(problem(error));
      confirm.disabled = false;
    }
  };
  dialog.append(form);
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      // Reopen the dialog if it is required, or if a request is in flight and the user has yet to see its outcome.
      if (dialog.returnValue !== "done" && (required || confirm.disabled)) return dialog.showModal();
      dialog.remove();
      resolve();
    };
  });
}
