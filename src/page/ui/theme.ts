/** Follows the choice that Cockpit's shell stores: `light`, `dark`, or `auto` for that of the browser. */

export function followTheme(): void {
  const prefersDark = matchMedia('(prefers-color-scheme: dark)');
  const apply = (): void => {
    const style = localStorage.getItem('shell:style') ?? 'auto';
    const isDark = style === 'auto' ? prefersDark.matches : style === 'dark';
    document.documentElement.classList.toggle('pf-v6-theme-dark', isDark);
  };
  addEventListener('storage', apply);
  prefersDark.addEventListener('change', apply);
  apply();
}
